#include "cli/base/raw_terminal.hpp"
#include "cli/operations/runs.hpp"
#include <troupe/client.hpp>

#include <csignal>
#include <iostream>
#include <kj/async-unix.h>
#include <optional>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr char leader_key = 1, leave_key = 'q'; // Ctrl-a q, as with a console
constexpr size_t read_bytes = 16 << 10;

std::optional<winsize> window() {
  winsize size{};
  if (!isatty(STDIN_FILENO) || ioctl(STDIN_FILENO, TIOCGWINSZ, &size) != 0) return std::nullopt;
  return size;
}

// Files are always ready, and nobody can be told when they are.
bool can_be_waited_for(int fd) {
  struct stat info {};
  return isatty(fd) || (fstat(fd, &info) == 0 && (S_ISFIFO(info.st_mode) || S_ISSOCK(info.st_mode)));
}

// What is typed goes to the command. Read here and not by KJ's streams, which would leave the terminal non-blocking to
// the shell.
class keyboard {
public:
  keyboard(kj::UnixEventPort& port, bus::ByteStream::Client to, bool with_keys)
      : readable_{port, STDIN_FILENO, kj::UnixEventPort::FdObserver::OBSERVE_READ}, to_{kj::mv(to)}, with_keys_{
                                                                                                         with_keys} {}

  /// Ends when the user wants to leave.
  kj::Promise<void> run() {
    pollfd look{STDIN_FILENO, POLLIN, 0};
    if (poll(&look, 1, 0) == 0) return readable_.whenBecomesReadable().then([this] { return run(); });
    std::string typed(read_bytes, '\0');
    auto got = read(STDIN_FILENO, typed.data(), typed.size());
    if (got < 0 && errno == EINTR) return run();
    if (got <= 0) return to_.endRequest().send().ignoreResult().then([] { return kj::Promise<void>{kj::NEVER_DONE}; });
    typed.resize(static_cast<size_t>(got));
    if (with_keys_ && takes_keys(typed)) return kj::READY_NOW;
    auto request = to_.writeRequest();
    request.setBytes(kj::StringPtr{typed.c_str(), typed.size()}.asBytes());
    return request.send().then([this] { return run(); });
  }

private:
  /// True: he leaves. The leader typed twice is itself.
  bool takes_keys(std::string& typed) {
    std::string out;
    for (char key : typed) {
      if (std::exchange(led_, false)) {
        if (key == leave_key) return true;
        if (key != leader_key) out += leader_key;
        out += key;
      } else if (key == leader_key) {
        led_ = true;
      } else {
        out += key;
      }
    }
    typed = std::move(out);
    return false;
  }

  kj::UnixEventPort::FdObserver readable_;
  bus::ByteStream::Client to_;
  bool with_keys_, led_ = false;
};

kj::Promise<void> follow_window(kj::UnixEventPort& port, bus::Process::Client process) {
  return port.onSignal(SIGWINCH).then([&port, process](siginfo_t&&) mutable {
    auto request = process.resizeRequest();
    if (auto size = window()) {
      request.setWidth(size->ws_col);
      request.setHeight(size->ws_row);
    }
    return request.send().ignoreResult().then([&port, process]() mutable { return follow_window(port, process); });
  });
}

// What the command ends with; nullopt: the user has left it running.
std::optional<int> attend(bus_client& client, bus::Operation::Client operation) {
  auto attach = operation.attachRequest();
  attach.setStdout(sink_into(STDOUT_FILENO));
  attach.setStderr(sink_into(STDERR_FILENO));
  if (auto size = window()) {
    attach.setWidth(size->ws_col);
    attach.setHeight(size->ws_row);
  }
  auto seat = attach.send().wait(client.scope());
  auto process = seat.getProcess();
  auto& port = client.io().unixEventPort;
  bool typed = seat.getInteractive() && isatty(STDIN_FILENO);
  std::optional<raw_terminal> raw;
  kj::Promise<void> resized = kj::NEVER_DONE;
  if (typed) {
    std::cerr << "To detach and leave the command running, press Ctrl-a q.\n";
    raw.emplace(STDIN_FILENO);
    resized = follow_window(port, process).eagerlyEvaluate(nullptr);
  }
  std::optional<keyboard> keys;
  kj::Promise<void> leaves = kj::NEVER_DONE;
  if (can_be_waited_for(STDIN_FILENO))
    leaves = keys.emplace(port, seat.getStdin(), typed).run();
  else
    leaves = send_all(STDIN_FILENO, seat.getStdin()).then([] { return kj::Promise<void>{kj::NEVER_DONE}; });
  // What cannot be written any more is no reason to go: the command's end is.
  leaves = leaves.catch_([](kj::Exception&&) { return kj::Promise<void>{kj::NEVER_DONE}; });
  auto ended = process.waitRequest().send().then(
      [](capnp::Response<bus::Process::WaitResults>&& end) { return std::optional<int>{end.getExitCode()}; });
  return ended.exclusiveJoin(leaves.then([] { return std::optional<int>{}; })).wait(client.scope());
}

} // namespace

outcome<void> run_operation_attach(const invocation& call) {
  kj::UnixEventPort::captureSignal(SIGWINCH);
  try {
    bus_client client{call.dir + "/bus.socket"};
    auto get = client.project().operationsRequest().send().getOperations().getRequest();
    get.setId(call.text("ID"));
    call.exit_code = attend(client, get.send().getOperation()).value_or(0);
    return {};
  } catch (const kj::Exception& why) {
    return tl::unexpected{error_of(why)};
  }
}

} // namespace troupe
