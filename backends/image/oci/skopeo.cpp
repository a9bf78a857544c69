#include "backends/image/oci/skopeo.hpp"

#include "backends/image/helper_call.hpp"
#include "backends/program_start.hpp"
#include "backends/storage/run_program.hpp"
#include "backends/storage/tree.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <linux/openat2.h>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

namespace troupe::oci {
namespace {

constexpr uid_t pulling_user = 4294967044; // far above any range that is mapped or handed out
constexpr std::chrono::milliseconds progress_interval{250}, stall_max{120'000};

outcome<unique_fd> memory_file() {
  unique_fd file{memfd_create("skopeo", MFD_CLOEXEC)};
  if (!file) return fail_errno(errno, "Cannot create a buffer for skopeo");
  return file;
}

outcome<std::string> written_to(const unique_fd& file) {
  if (lseek(file.get(), 0, SEEK_SET) != 0) return fail_errno(errno, "Cannot read the output of skopeo");
  return read_all(file.get(), "the output of skopeo");
}

void replace_all(std::string& text, std::string_view what, std::string_view by) {
  for (auto at = text.find(what); !what.empty() && at != text.npos; at = text.find(what, at + by.size()))
    text.replace(at, what.size(), by);
}

} // namespace

std::string registry_host(std::string_view server) {
  if (auto slashes = server.find("//"); slashes != server.npos) server = server.substr(slashes + 2);
  auto host = lower(server.substr(0, server.find('/')));
  return host == "index.docker.io" || host == "registry-1.docker.io" ? "docker.io" : host;
}

skopeo::~skopeo() {
  auto slash = directory_.rfind('/');
  if (auto spool = open_path(directory_.substr(0, slash), O_RDONLY | O_DIRECTORY))
    static_cast<void>(remove_tree(spool->get(), directory_.substr(slash + 1))); // the next start empties the spool
}

outcome<void> skopeo::prepare(const std::string& spool) {
  directory_ = spool + "/pull-" + make_uuid_v4();
  for (const char* below : {"", "/certificates", "/image", "/image/blobs", "/image/blobs/sha256"})
    if (auto path = directory_ + below;
        mkdir(path.c_str(), 0700) != 0 || chown(path.c_str(), pulling_user, pulling_user) != 0)
      return fail_errno(errno, "Cannot create " + path);
  auto certificate = TRY(open_path(directory_ + "/certificates/registry.crt", O_WRONLY | O_CREAT));
  if (fchmod(certificate.get(), 0644) != 0) return fail_errno(errno, "Cannot store the registry's certificate");
  return write_all(certificate.get(), registry_.by.certificate, "the registry's certificate");
}

outcome<unique_fd> skopeo::open_blob(const std::string& digest, int flags) const {
  auto top = TRY(open_path(directory_, O_PATH | O_DIRECTORY));
  open_how how{static_cast<uint64_t>(flags | O_CLOEXEC | O_NONBLOCK), (flags & O_CREAT) != 0 ? 0644U : 0U,
               RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
  unique_fd file{
      static_cast<int>(syscall(SYS_openat2, top.get(), ("image/blobs/sha256/" + digest).c_str(), &how, sizeof how))};
  if (!file) return fail_errno(errno, "Cannot open the downloaded blob sha256:" + digest);
  return file;
}

std::vector<std::string> skopeo::environment() const {
  std::vector<std::string> out{"PATH=/usr/bin:/bin"};
  for (const std::string name : {"SSL_CERT_FILE", "SSL_CERT_DIR", "CONTAINERS_REGISTRIES_CONF"})
    if (const char* value = std::getenv(name.c_str())) out.push_back(name + '=' + value);
  const auto& by = registry_.by;
  for (auto [name, value] : {std::pair<std::string, std::string>{"http_proxy", by.http_proxy},
                             {"https_proxy", by.https_proxy},
                             {"no_proxy", by.ignore_hosts}}) {
    for (const auto& spelling : {name, upper(name)})
      if (const char* inherited = std::getenv(spelling.c_str()); inherited != nullptr && value.empty())
        value = inherited;
    out.push_back(name.append("=").append(value));
  }
  return out;
}

outcome<unique_fd> skopeo::credentials_file() const {
  nlohmann::json all;
  all["auths"][registry_host(registry_.server)]["auth"] = to_base64(registry_.credentials);
  auto file = TRY(memory_file());
  TRY(write_all(file.get(), dump_json(all), "the registry's credentials"));
  return file;
}

// skopeo reports progress only to a terminal.
outcome<void> skopeo::await(pid_t child, const limits& within) const {
  unique_fd process{static_cast<int>(syscall(SYS_pidfd_open, child, 0))};
  if (!process) return fail_errno(errno, "Cannot wait for skopeo");
  pollfd ends[] = {{process.get(), POLLIN, 0}, {stop_.fd(), POLLIN, 0}};
  uint64_t bytes = 0;
  for (std::chrono::milliseconds stalled{0}; stalled < stall_max; stalled += progress_interval) {
    poll(ends, std::size(ends), static_cast<int>(progress_interval.count()));
    if (ends[0].revents != 0) return {};
    if (stop_.cancelled()) return fail(fault::cancelled, "The download was cancelled");
    auto top = TRY(open_path(directory_, O_RDONLY | O_DIRECTORY));
    if (auto now = tree_usage(top.get()).value_or(bytes); std::exchange(bytes, now) != now) stalled = {};
    if (within.on_growth) within.on_growth(bytes);
  }
  return fail(fault::timed_out, registry_.server + " has sent nothing for two minutes");
}

// skopeo has one exit code for all failures, and passes on the registry's error codes as text.
error skopeo::failure_of(std::string complaint) const {
  constexpr std::string_view start = "level=fatal msg=\"";
  if (auto at = complaint.rfind(start); at != complaint.npos) complaint.erase(0, at + start.size());
  replace_all(complaint, "\\\"", "\"");
  replace_all(complaint, "\\n", " ");
  if (auto end = complaint.find("\": "); complaint.starts_with("Error parsing image name") && end != complaint.npos)
    complaint.erase(0, end + 3); // skopeo says that of any failure to reach the image
  auto says = [text = lower(complaint)](std::initializer_list<const char*> phrases) {
    return std::ranges::any_of(phrases, [&](const char* phrase) { return text.find(phrase) != text.npos; });
  };
  const auto& secret = registry_.credentials;
  for (const auto& form : {to_base64(secret), secret.substr(secret.find(':') + 1)})
    replace_all(complaint, form, "[redacted]");
  std::erase_if(complaint, [](unsigned char c) { return c < ' ' || c > '~'; });
  auto about = "Cannot pull \"" + registry_.what.name + "\" from " + registry_.server + ": ";
  if (says({"manifest unknown", "name unknown"})) return {fault::not_found, about + "the registry has no such image"};
  if (says({"toomanyrequests", "too many requests", "statuscode: 429"}))
    return {fault::backend_failed, about + "the registry's rate limit is reached (429)"};
  if (says({"unauthorized", "authentication required", "resource is denied", "invalid username"}))
    return {fault::forbidden, about + (secret.empty() ? "it does not exist, or needs credentials"
                                                      : "the registry refuses the credentials")};
  if (says({"file too large"})) return {fault::too_large, about + "the registry has sent more than it announced"};
  return {fault::backend_failed, about + std::string{trimmed(complaint, "\" ").substr(0, 600)}};
}

outcome<std::string> skopeo::run(const std::string& verb, const std::vector<std::string>& arguments,
                                 const limits& within) const {
  const std::string program = TRY(require_program("skopeo")), starter = TRY(helper_program("troupe-skopeo"));
  const std::string option = verb == "copy" ? "--src-" : "--";
  std::vector<std::string> words{starter, std::to_string(getpid()), directory_, std::to_string(within.file_bytes)};
  words.insert(words.end(),
               {program, verb, option + (registry_.credentials.empty() ? "no-creds" : "authfile=/proc/self/fd/3")});
  if (!registry_.by.certificate.empty()) words.push_back(option + "cert-dir=certificates");
  words.insert(words.end(), arguments.begin(), arguments.end());
  auto output = TRY(memory_file()), complaints = TRY(memory_file()), credentials = TRY(credentials_file());
  program_start start;
  start.give(output.get(), 1);
  start.give(complaints.get(), 2);
  start.give(credentials.get(), 3);
  const pid_t child = TRY(start.start(std::move(words), environment()));
  if (auto ended = await(child, within); !ended) {
    abandon_program(child);
    return tl::unexpected{ended.error()};
  }
  if (int status = -1; waitpid(child, &status, 0) == child && status == 0) return written_to(output);
  auto complaint = TRY(written_to(complaints));
  return tl::unexpected{failure_of(std::move(complaint))};
}

} // namespace troupe::oci
