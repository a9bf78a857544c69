#include "cli/base/editor.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/files/place.hpp"
#include "cli/files/transfer.hpp"
#include "cli/instances/runs.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/stat.h>

namespace troupe {

namespace fs = std::filesystem;

namespace {

/// Sends files from here, with their rights unless others are asked for.
class pusher {
public:
  pusher(const place& to, const file_rights& wanted, bool recursive, transfer& shown)
      : to_{to}, wanted_{wanted}, recursive_{recursive}, shown_{shown} {}

  outcome<void> send(const std::string& from, const std::string& path) {
    struct stat info {};
    if ((inside_ ? ::lstat(from.c_str(), &info) : ::stat(from.c_str(), &info)) != 0)
      return fail_errno(errno, "Cannot read " + from);
    shown_.file(path);
    if (S_ISDIR(info.st_mode)) return send_folder(from, path, info);
    if (S_ISLNK(info.st_mode)) {
      std::error_code problem;
      auto where = fs::read_symlink(from, problem).string();
      if (problem) return fail(fault::invalid, "Cannot read the symbolic link " + from);
      return send_file(to_, path, "symlink", rights_of(info), {where});
    }
    unique_fd file{::open(from.c_str(), O_RDONLY | O_CLOEXEC)};
    if (!file) return fail_errno(errno, "Cannot read " + from);
    // Files in /proc and /sys occupy no blocks, and report a size of zero or one page whatever they contain.
    bool size_unknown = info.st_blocks == 0 && info.st_size <= ::getpagesize();
    if (!S_ISREG(info.st_mode) || size_unknown) return send_stream(file.get(), path, rights_of(info));
    return send_content(path, rights_of(info), {file.get(), static_cast<uint64_t>(info.st_size)});
  }

  /// Its length must be known first: it waits in a file without a name.
  outcome<void> send_stream(int from, const std::string& path, const file_rights& rights) {
    const char* folder = std::getenv("TMPDIR");
    unique_fd file{::open(folder && *folder ? folder : "/var/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)};
    if (!file) return fail_errno(errno, "Cannot create a temporary file");
    std::string buffer(256 << 10, '\0');
    uint64_t size = 0;
    for (;;) {
      TRY(wait_for(from, POLLIN, -1, to_.on.at.http().stop()));
      auto got = ::read(from, buffer.data(), buffer.size());
      if (got == 0) break;
      if (got < 0 && errno == EINTR) continue;
      if (got < 0) return fail_errno(errno, "Cannot read the data to send");
      if (::write(file.get(), buffer.data(), static_cast<size_t>(got)) != got)
        return fail_errno(errno, "Cannot write a temporary file");
      size += static_cast<uint64_t>(got);
    }
    return send_content(path, rights, {file.get(), size});
  }

private:
  file_rights rights_of(const struct stat& info) const {
    return {wanted_.uid ? wanted_.uid : info.st_uid, wanted_.gid ? wanted_.gid : info.st_gid,
            wanted_.mode && !S_ISDIR(info.st_mode) ? wanted_.mode : info.st_mode & 07777};
  }

  std::function<void(uint64_t, uint64_t)> progress() {
    return [this](uint64_t done, uint64_t total) { shown_.amount(done, total); };
  }

  outcome<void> send_content(const std::string& path, file_rights rights, body_file content) {
    if (wanted_.uid) rights.modified.emplace_back("uid");
    if (wanted_.gid) rights.modified.emplace_back("gid");
    if (wanted_.mode) rights.modified.emplace_back("mode");
    if (!rights.modified.empty()) TRY(check_server_modifies(path));
    return send_file(to_, path, "file", rights, {content}, progress());
  }

  /// An older server would write the content, keep the file's owner and mode, and report success.
  outcome<void> check_server_modifies(const std::string& path) {
    if (extensions_.is_null())
      extensions_ = TRY(to_.on.at.get(to_.on.url("/1.0"))).value("api_extensions", nlohmann::json::array());
    if (std::count(extensions_.begin(), extensions_.end(), "instances_files_modify_permissions") > 0) return {};
    auto there = TRY(look_at(to_, path));
    auto is_met = [](const std::optional<long>& wanted, long now) { return wanted.value_or(now) == now; };
    if (!there ||
        (is_met(wanted_.uid, there->uid) && is_met(wanted_.gid, there->gid) && is_met(wanted_.mode, there->mode)))
      return {};
    return fail(fault::unsupported,
                to_.owner + path +
                    ": this server cannot change the owner or mode of an existing file; delete the file first");
  }

  outcome<void> send_folder(const std::string& from, const std::string& path, const struct stat& info) {
    if (!recursive_) return fail(fault::invalid, from + " is a directory: use --recursive");
    TRY(send_file(to_, path, "directory", rights_of(info), {}));
    std::error_code problem;
    std::vector<std::string> names;
    for (fs::directory_iterator each{from, problem}, end; !problem && each != end; each.increment(problem))
      names.push_back(each->path().filename());
    if (problem) return fail(fault::invalid, "Cannot read the directory " + from + ": " + problem.message());
    std::sort(names.begin(), names.end());
    inside_ = true;
    for (auto& name : names) TRY(send(join_path(from, name), join_path(path, name)));
    return {};
  }

  const place& to_;
  file_rights wanted_;
  bool recursive_, inside_ = false;
  transfer& shown_;
  nlohmann::json extensions_; // of the server; null until they are needed
};

outcome<file_rights> wanted_rights(const invocation& call) {
  file_rights out;
  for (auto* who : {"--uid", "--gid"}) {
    auto id = TRY(call.number(who, -1));
    if (id >= 0) (std::string_view{who} == "--uid" ? out.uid : out.gid) = id;
  }
  auto& mode = call.text("--mode");
  if (mode.empty()) return out;
  char* end = nullptr;
  out.mode = std::strtol(mode.c_str(), &end, 8);
  if (*end || *out.mode < 0 || *out.mode > 07777) return call.misuse("--mode must be octal, like 0644, not " + mode);
  return out;
}

} // namespace

outcome<void> run_file_push(const invocation& call) {
  if (call.words.size() < 2) return call.misuse("INSTANCE/PATH is missing: the destination, like web/etc/hosts");
  std::vector<std::string> sources{call.words.begin(), call.words.end() - 1};
  auto to = TRY(find_place(call, call.words.back()));
  auto rights = TRY(wanted_rights(call));
  interrupt stop;
  to.on = to.on.until(stop);
  bool into = to.ends_in_slash || sources.size() > 1;
  if (!into) {
    auto there = TRY(look_at(to, to.path));
    into = there && there->type == "directory";
  }
  if (call.flag("--create-dirs")) {
    auto folder = into ? to.path : to.path.substr(0, to.path.rfind('/'));
    TRY(make_folders(to, folder, {rights.uid, rights.gid, 0755}));
  }
  transfer shown{"Sending"};
  for (auto& from : sources) {
    pusher each{to, rights, call.flag("--recursive"), shown};
    if (from == "-" && into) return call.misuse("Data from stdin needs a file name, like web/etc/hosts");
    auto name = last_part(fs::absolute(from).lexically_normal());
    auto done = from == "-" ? each.send_stream(STDIN_FILENO, to.path, rights)
                            : each.send(from, into ? join_path(to.path, name) : to.path);
    if (!done) return done;
  }
  return {};
}

outcome<void> run_volume_file_push(const invocation& call) {
  if (call.words.size() < 3) return call.misuse("POOL and VOLUME/PATH must follow the files, like default data/www/");
  auto with_pool = call;
  auto pool = with_pool.words.end() - 2;
  with_pool.values["POOL"] = *pool;
  with_pool.words.erase(pool);
  return run_file_push(with_pool);
}

outcome<void> run_file_edit(const invocation& call) {
  auto at = TRY(find_place(call, call.text(call.values.contains("POOL") ? "VOLUME/PATH" : "INSTANCE/PATH")));
  auto file = fetch_small(at, at.path);
  if (!file) return tl::unexpected{file.error()};
  if (file->facts.type == "directory") return fail(fault::invalid, at.owner + at.path + " is a directory");
  auto path = file->facts.type == "symlink" ? file->content : at.path;
  if (file->facts.type == "symlink") file = fetch_small(at, path);
  if (!file) return tl::unexpected{file.error()};
  auto text = TRY(edit_text(file->content));
  return text == file->content ? outcome<void>{} : send_file(at, path, "file", {}, {text});
}

namespace {

outcome<void> remove(const place& at, const std::string& path, bool recursive) {
  if (recursive) {
    auto there = TRY(look_at(at, path));
    if (there && there->type == "directory") {
      auto listed = TRY(fetch_small(at, path));
      for (auto& name : listed.names) TRY(remove(at, join_path(path, name), true));
    }
  }
  auto done = at.on.at.request({.method = "DELETE", .target = at.target(path)});
  if (!done) return tl::unexpected{error{done.error().code, at.owner + path + ": " + done.error().message}};
  return {};
}

} // namespace

outcome<void> run_file_delete(const invocation& call) {
  for (auto& typed : call.words) {
    auto at = TRY(find_place(call, typed));
    if (fs::path{at.path}.lexically_normal() == "/")
      return fail(fault::invalid, "Refusing to delete the root directory of " + at.owner);
    TRY(remove(at, at.path, call.flag("--recursive")));
  }
  return {};
}

} // namespace troupe
