#include "gateway/migration/rsync_session.hpp"

#include "backends/program_start.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>

namespace troupe {
namespace {

constexpr size_t read_bytes = 64 << 10;
constexpr size_t complaint_max = 4096;
constexpr std::chrono::seconds rsync_end_timeout{30}; // for the other side's end behind that of our rsync
constexpr int broken_end_ms = 10'000;                 // for an rsync whose connection has broken
constexpr int exit_partial = 23, exit_vanished = 24, exit_has_attributes = 3;

/// The helper: ends with this object.
class helper {
public:
  outcome<void> start(std::vector<std::string> words, const unique_fd& tree, const unique_fd& wire,
                      const unique_fd& complaints);
  ~helper() {
    if (pid_ < 0) return;
    kill(pid_, SIGKILL); // not reaped yet, so the number is still its own
    reap();
  }
  void end() { kill(pid_, SIGKILL); }
  /// Its exit code, or 128 and the signal's number.
  int reap() {
    int status = 0;
    while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
    }
    pid_ = -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  }

private:
  pid_t pid_ = -1;
};

outcome<void> helper::start(std::vector<std::string> words, const unique_fd& tree, const unique_fd& wire,
                            const unique_fd& complaints) {
  program_start child;
  child.give(complaints.get(), 2);
  child.give(tree.get(), 3);
  child.give(wire.get(), 4);
  auto pid = TRY(child.start(std::move(words)));
  pid_ = pid;
  return {};
}

/// Bytes between rsync's socket and the channel, both ways, until both have ended.
class joint {
public:
  joint(const rsync_session& of, int wire, int complaints, message_channel& over)
      : of_{of}, wire_{wire}, complaints_{complaints}, over_{over} {}

  outcome<void> run() {
    while (!(peer_ended_ && rsync_ended_)) {
      over_.clear();
      TRY(take_from_peer());
      TRY(wait());
    }
    return {};
  }
  /// The line that says that the receiver is out of space, or else the last one; after rsync's end.
  std::string complaint() {
    while (read_complaint()) {
    }
    while (!said_.empty() && said_.back() == '\n') said_.pop_back();
    auto full = std::min(said_.find("No space left on device"), said_.find("Disk quota exceeded"));
    auto line = said_.substr(said_.rfind('\n', full) + 1);
    line.resize(std::min(line.size(), line.find('\n')));
    std::replace_if(
        line.begin(), line.end(), [](unsigned char c) { return c < 0x20 || c >= 0x7f; }, '?');
    return line;
  }

private:
  outcome<void> take_from_peer() {
    while (!peer_ended_) {
      if (at_ < pending_.data.size()) {
        auto put = ::send(wire_, pending_.data.data() + at_, pending_.data.size() - at_, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (put < 0 && errno == EINTR) continue;
        if (put < 0 && errno == EAGAIN) return {};
        if (put < 0) put = static_cast<ssize_t>(pending_.data.size() - at_); // rsync has ended: its exit code says how
        at_ += static_cast<size_t>(put);
        note(static_cast<size_t>(put));
        continue;
      }
      auto now = over_.take(pending_);
      at_ = 0;
      if (now == message_channel::state::closed)
        return fail(fault::backend_failed, "The other server has closed the connection");
      if (now == message_channel::state::nothing) {
        pending_ = {};
        return {};
      }
      if (!pending_.ends_part()) continue;
      pending_ = {};
      peer_ended_ = true;
      ::shutdown(wire_, SHUT_WR);
    }
    return {};
  }

  outcome<void> wait() {
    bool may_read = !rsync_ended_ && (over_.has_room() || uses_rest());
    pollfd waits[] = {
        {wire_, static_cast<short>((may_read ? POLLIN : 0) | (at_ < pending_.data.size() ? POLLOUT : 0)), 0},
        {over_.changed_fd(), POLLIN, 0},
        {silent_ ? -1 : complaints_, POLLIN, 0}};
    if (waits[0].events == 0) waits[0].fd = -1; // or its end would wake us for ever
    if (peer_ended_ && rsync_ended_) return {};
    auto patience = std::chrono::milliseconds{silence_max};
    if (rsync_ended_) patience = std::chrono::ceil<std::chrono::milliseconds>(until_ - clock::now());
    int ready = patience.count() > 0 ? ::poll(waits, 3, static_cast<int>(patience.count())) : 0;
    if (ready == 0) return fail(fault::timed_out, "The other server sent neither data nor an end marker");
    if (may_read && waits[0].revents & (POLLIN | POLLHUP | POLLERR)) return read_from_rsync();
    if (waits[2].revents) read_complaint();
    return {};
  }

  outcome<void> read_from_rsync() {
    std::string data(read_bytes, '\0');
    auto got = ::recv(wire_, data.data(), data.size(), MSG_DONTWAIT);
    if (got < 0 && (errno == EINTR || errno == EAGAIN)) return {};
    if (got > 0) {
      data.resize(static_cast<size_t>(got));
      note(data.size());
      if (over_.send(std::move(data)) || uses_rest()) return {};
      return fail(fault::backend_failed, "The other server has closed the connection");
    }
    rsync_ended_ = true;
    until_ = clock::now() + rsync_end_timeout;
    if (over_.end_part()) return {};
    return fail(fault::backend_failed, "The other server has closed the connection");
  }

  /// After a cut, a receiver that keeps its data still gets the messages that had arrived.
  bool uses_rest() const { return !of_.partial_dir.empty() && !peer_ended_ && !over_.is_open(); }

  bool read_complaint() {
    char block[512];
    auto got = ::read(complaints_, block, sizeof block);
    if (got == 0) silent_ = true;
    if (got <= 0) return false;
    if (said_.size() < complaint_max) said_.append(block, static_cast<size_t>(got));
    return true;
  }

  void note(size_t bytes) {
    if (of_.moved) of_.moved(bytes);
  }

  using clock = std::chrono::steady_clock;

  const rsync_session& of_;
  const int wire_, complaints_;
  message_channel& over_;
  message_channel::message pending_{};
  size_t at_ = 0; // of pending_ that rsync has
  std::string said_;
  bool peer_ended_ = false, rsync_ended_ = false;
  clock::time_point until_; // once rsync has ended
  bool silent_ = false;     // nobody is left who could complain
};

struct helper_end {
  int code = 0;
  std::string complaint;
};

/// Discards what rsync writes, since a failed write would end it before it has read all its input.
bool drain_until_end(const unique_fd& wire, const unique_fd& complaints) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds{broken_end_ms};
  pollfd waits[] = {{complaints.get(), 0, 0}, {wire.get(), POLLIN, 0}};
  while (waits[0].revents == 0) {
    auto left = std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
    if (left.count() <= 0) return false;
    ::poll(waits, 2, static_cast<int>(left.count()));
    char discarded[4096];
    if (waits[1].revents != 0 && ::recv(wire.get(), discarded, sizeof discarded, MSG_DONTWAIT) <= 0) waits[1].fd = -1;
  }
  return true;
}

// A receiving rsync is two processes, and keeps its unfinished file only if it ends by itself. The one that writes is
// not our child, but holds the pipe for complaints.
outcome<void> await_broken_rsync(helper& child, const unique_fd& wire, const unique_fd& complaints) {
  ::shutdown(wire.get(), SHUT_WR);
  if (drain_until_end(wire, complaints)) return {};
  child.end();
  ::shutdown(wire.get(), SHUT_RDWR);
  if (drain_until_end(wire, complaints)) return {};
  return fail(fault::internal, "The transfer has broken off, and rsync does not end");
}

/// Runs a verb of the helper, with its wire joined to the channel.
outcome<helper_end> run_helper(const rsync_session& session, const char* verb, const std::vector<std::string>& options,
                               unique_fd tree, message_channel& over) {
  auto [ours, theirs] = TRY(make_socket_pair());
  auto [complaints, complains] = TRY(make_pipe(O_NONBLOCK));
  std::vector<std::string> words{session.program, verb, std::to_string(getpid())};
  words.insert(words.end(), options.begin(), options.end());
  helper child;
  TRY(child.start(std::move(words), tree, theirs, complains));
  for (auto* each : {&theirs, &complains, &tree}) each->reset();
  joint both{session, ours.get(), complaints.get(), over};
  auto joined = both.run();
  if (!joined && !session.partial_dir.empty()) TRY(await_broken_rsync(child, ours, complaints));
  if (!joined) child.end();
  auto code = child.reap();
  if (!joined) return tl::unexpected{joined.error()};
  return helper_end{code, code == 0 ? "" : both.complaint()};
}

outcome<void> check_exit(const std::string& what, const helper_end& end) {
  if (end.code == 0) return {};
  return fail(fault::backend_failed, what + " failed with code " + std::to_string(end.code) +
                                         (end.complaint.empty() ? "" : ": " + end.complaint));
}

/// Runs a verb of the helper that needs no wire, and returns its exit code.
outcome<int> run_alone(std::vector<std::string> words, const unique_fd& tree) {
  auto nowhere = TRY(open_path("/dev/null", O_RDWR));
  helper child;
  TRY(child.start(std::move(words), tree, nowhere, nowhere));
  return child.reap();
}

outcome<bool> finds_attributes(std::vector<std::string> words, const unique_fd& tree) {
  auto code = TRY(run_alone(std::move(words), tree));
  if (code == exit_has_attributes) return true;
  return check_exit("Listing extended attributes", {code, ""}).map([] { return false; });
}

std::vector<std::string> manifest_flags(const rsync_session& session) {
  std::vector<std::string> out;
  if (session.manifest_acls) out.emplace_back("--acls");
  if (session.manifest_ntacl) out.emplace_back("--ntacl");
  return out;
}

} // namespace

outcome<void> rsync_session::run(way which, unique_fd tree, message_channel& over) const {
  auto all = options;
  if (manifest_ntacl) all.emplace_back("--ntacl");
  if (!partial_dir.empty()) all.push_back("--partial-dir=" + partial_dir);
  return run_helper(*this, which == way::send ? "send" : "receive", all, std::move(tree), over)
      .and_then([this](const helper_end& end) {
        if (is_preliminary && (end.code == exit_vanished || end.code == exit_partial)) return outcome<void>{};
        return end.code == exit_vanished && on_vanished ? on_vanished() : check_exit("rsync", end);
      });
}

outcome<void> rsync_session::send_manifest(unique_fd tree, bool changing, message_channel& over) const {
  auto flags = manifest_flags(*this);
  if (changing) flags.emplace_back("--changing");
  return run_helper(*this, "describe", flags, std::move(tree), over).and_then([](const helper_end& end) {
    return check_exit("Listing the sent files", end);
  });
}

outcome<void> rsync_session::apply_manifest(unique_fd tree, message_channel& over) const {
  return run_helper(*this, "verify", manifest_flags(*this), std::move(tree), over).and_then([](const helper_end& end) {
    return check_exit("Verifying the received files", end);
  });
}

outcome<void> rsync_session::salvage(unique_fd tree) const {
  auto code = TRY(run_alone({program, "salvage", std::to_string(getpid()), "--partial-dir=" + partial_dir}, tree));
  return check_exit("Keeping the unfinished file", {code, ""});
}

outcome<bool> rsync_session::needs_manifest(unique_fd tree) const {
  return finds_attributes({program, "inspect", std::to_string(getpid())}, tree);
}

outcome<bool> rsync_session::has_ntacl(unique_fd tree) const {
  return finds_attributes({program, "inspect", std::to_string(getpid()), "--ntacl"}, tree);
}

} // namespace troupe
