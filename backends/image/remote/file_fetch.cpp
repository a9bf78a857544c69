#include "backends/image/remote/file_fetch.hpp"

#include "backends/image/image_files.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"

#include <algorithm>
#include <cerrno>
#include <poll.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr unsigned redirects_max = 5, tries_max = 5;
constexpr int first_pause_ms = 500; // doubled with every try that brought nothing
constexpr uint64_t text_max = 32 << 20;
constexpr std::chrono::seconds text_silence_max{15}, text_whole_max{3600};

class download {
public:
  download(const remote_file& what, uint64_t bytes_max, const progress_sink& progress, unique_fd file,
           const unique_fd& preceding)
      : what_{what}, bytes_max_{bytes_max}, progress_{progress}, file_{std::move(file)}, preceding_{preceding} {}

  outcome<fetched_file> run(const web_route& by, const cancel_token& stop) {
    TRY(restart_sums());
    for (unsigned idle = 0;;) {
      auto before = have_;
      auto reply = transfer_web(
          request(by), {[this](auto& head) { return begin(head); }, [this](auto bytes) { return take(bytes); }}, stop);
      if (reply && (reply->status < 200 || reply->status >= 300)) reply = refusal(*reply);
      if (reply && have_ < total_) reply = broken();
      if (reply) return finish(std::move(*reply));
      idle = have_ > before ? 0 : idle + 1;
      if (!may_go_on(reply.error()) || idle == tries_max) return tl::unexpected{reply.error()};
      pollfd told{stop.fd(), POLLIN, 0};
      poll(&told, 1, first_pause_ms << idle);
    }
  }

private:
  std::string place() const { return shown_web_url(what_.url); }

  web_transfer request(const web_route& by) const {
    web_transfer out;
    out.url = what_.url;
    out.by = by;
    out.plain_http = !what_.sha256.empty();
    out.redirects_max = redirects_max;
    // Without a validator only the hash tells whether the parts belong together.
    out.from = validator_.empty() && what_.sha256.empty() ? 0 : have_;
    out.validator = validator_;
    out.bytes_max = bytes_max_;
    return out;
  }

  outcome<void> restart_sums() {
    sum_ = {};
    joint_sum_ = {};
    return preceding_ ? joint_sum_.add_file(preceding_.get(), "a downloaded file") : outcome<void>{};
  }

  outcome<void> begin(const web_reply& reply) {
    auto etag = get(reply.headers, "etag");
    validator_ = etag.starts_with("W/") || etag.empty() ? get(reply.headers, "last-modified") : etag;
    total_ = std::max(what_.size, reply.total);
    if (what_.size > 0 && reply.total > 0 && reply.total != what_.size)
      return fail(fault::invalid, place() + " has " + std::to_string(reply.total) +
                                      " bytes, but its server announced " + std::to_string(what_.size));
    if (reply.total > bytes_max_) return no_room();
    if (reply.from == have_) return {};
    have_ = reply.from; // all anew
    TRY(restart_sums());
    if (ftruncate(file_.get(), 0) != 0) return fail_errno(errno, "Cannot write a downloaded file");
    return {};
  }

  outcome<void> take(std::string_view bytes) {
    if (what_.size > 0 && have_ + bytes.size() > what_.size)
      return fail(fault::invalid,
                  place() + " is longer than the " + std::to_string(what_.size) + " bytes that its server announced");
    if (have_ + bytes.size() > bytes_max_) return no_room();
    while (!bytes.empty()) {
      auto n = pwrite(file_.get(), bytes.data(), bytes.size(), static_cast<off_t>(have_));
      if (n < 0 && errno == EINTR) continue;
      if (n < 0) return fail_errno(errno, "Cannot write a downloaded file");
      sum_.add(bytes.substr(0, static_cast<size_t>(n)));
      if (preceding_) joint_sum_.add(bytes.substr(0, static_cast<size_t>(n)));
      have_ += static_cast<uint64_t>(n);
      bytes.remove_prefix(static_cast<size_t>(n));
    }
    if (progress_) progress_(have_, total_);
    return {};
  }

  outcome<fetched_file> finish(web_reply reply) {
    auto sum = sum_.hex();
    if (what_.sha256.empty() || sum == what_.sha256)
      return fetched_file{std::move(file_), std::move(reply), preceding_ ? joint_sum_.hex() : sum};
    std::string which = what_.own_sum ? "was requested" : "its server announced";
    return fail(fault::invalid, place() + " is not the file that " + which + ": its SHA-256 differs");
  }

  tl::unexpected<error> no_room() const {
    return fail(fault::too_large, place() + " is larger than the limit of " + std::to_string(bytes_max_) + " bytes");
  }
  tl::unexpected<error> broken() const {
    return fail(fault::backend_failed,
                place() + " ended after " + std::to_string(have_) + " of " + std::to_string(total_) + " bytes");
  }
  tl::unexpected<error> refusal(const web_reply& reply) const {
    bool later = reply.status >= 500 || reply.status == 429;
    return fail(later                 ? fault::backend_failed
                : reply.status == 404 ? fault::not_found
                                      : fault::forbidden,
                place() + " answered with status " + std::to_string(reply.status));
  }
  // Who never sent anything is not asked for long.
  bool may_go_on(const error& why) const {
    return have_ > 0 && (why.code == fault::backend_failed || why.code == fault::timed_out);
  }

  const remote_file& what_;
  uint64_t bytes_max_;
  const progress_sink& progress_;
  unique_fd file_;
  const unique_fd& preceding_;
  sha256_sum sum_, joint_sum_;
  std::string validator_;
  uint64_t have_ = 0, total_ = what_.size;
};

} // namespace

bool is_plain_url(std::string_view url) {
  if (url.size() > url_bytes_max || !(url.starts_with("https://") || url.starts_with("http://"))) return false;
  auto host = url.substr(url.find("://") + 3);
  host = host.substr(0, host.find('/'));
  auto is_plain = [](char c) { return c > ' ' && c < 0x7f && c != '\\' && c != '"'; };
  return !host.empty() && host.find('@') == host.npos && std::all_of(url.begin(), url.end(), is_plain);
}

// Others need the disk as well: the last tenth of it is not for files from elsewhere.
uint64_t room_in(const std::string& folder) {
  struct statvfs disk {};
  if (statvfs(folder.c_str(), &disk) != 0) return UINT64_MAX;
  auto free = uint64_t{disk.f_bavail} * disk.f_frsize, tenth = uint64_t{disk.f_blocks} * disk.f_frsize / 10;
  return free > tenth ? free - tenth : 0;
}

outcome<fetched_file> fetch_file(const remote_file& what, const web_route& by, const std::string& spool,
                                 uint64_t bytes_max, const progress_sink& progress, const cancel_token& stop,
                                 const unique_fd& preceding) {
  auto file = unnamed_file(spool);
  if (!file) return tl::unexpected{file.error()};
  return download{what, bytes_max, progress, std::move(*file), preceding}.run(by, stop);
}

web_transfer text_request(const std::string& url, const web_route& by) {
  web_transfer what;
  what.url = url;
  what.by = by;
  what.compressed = true;
  what.redirects_max = redirects_max;
  what.bytes_max = text_max;
  what.silence_max = text_silence_max;
  what.whole_max = text_whole_max;
  return what;
}

outcome<void> check_text_status(const std::string& url, int status) {
  if (status == 200) return {};
  if (status == 404) return fail(fault::not_found, shown_web_url(url) + " does not exist");
  return fail(fault::backend_failed, shown_web_url(url) + " answered with status " + std::to_string(status));
}

outcome<std::string> fetch_text(const std::string& url, const web_route& by, const cancel_token& stop) {
  std::string out;
  web_receiver to{{}, [&](std::string_view bytes) -> outcome<void> { return out.append(bytes), outcome<void>{}; }};
  auto reply = transfer_web(text_request(url, by), to, stop);
  if (!reply) return tl::unexpected{reply.error()};
  if (auto good = check_text_status(url, reply->status); !good) return tl::unexpected{good.error()};
  return out;
}

} // namespace troupe
