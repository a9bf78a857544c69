#include "cli/ui/relay.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/http/token_source.hpp"
#include "cli/ui/gate.hpp"
#include "cli/ui/lane.hpp"
#include "cli/ui/loopback.hpp"
#include "cli/ui/own_answers.hpp"
#include "cli/web/address.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

using deadline = std::chrono::steady_clock::time_point;

constexpr std::chrono::seconds head_time{10}, farewell_time{2};
constexpr std::chrono::seconds idle_time{120}; // less than the daemon's, so that no request meets its hanging up
constexpr deadline never = deadline::max();

// They are about the relay, or have its secrets.
constexpr std::string_view kept_back[] = {"host", "origin", "referer", "cookie", "authorization"};

deadline in(std::chrono::seconds time) { return std::chrono::steady_clock::now() + time; }

int ms_until(deadline then) {
  if (then == never) return -1;
  auto left = std::chrono::ceil<std::chrono::milliseconds>(then - std::chrono::steady_clock::now());
  return static_cast<int>(std::max<int64_t>(left.count(), 0));
}

std::string head_for(const endpoint& daemon, const message_head& request, const std::string& authorization) {
  auto host = daemon.socket.empty() ? host_and_port{daemon.host, daemon.port}.text() : "unix.socket";
  auto out = request.method + ' ' + request.target + (request.version_1_0 ? " HTTP/1.0" : " HTTP/1.1") +
             "\r\nHost: " + host + "\r\nVia: 1.1 troupe\r\n" + authorization;
  for (auto& [name, value] : request.headers)
    if (std::ranges::find(kept_back, name) == std::end(kept_back)) out += name + ": " + value + "\r\n";
  return out + "\r\n";
}

class relayed_browser {
public:
  relayed_browser(unique_fd socket, const endpoint& daemon, relay_gate& gate, const interrupt& stop)
      : browser_{connection_of_browser(std::move(socket))}, where_{daemon}, gate_{gate}, stop_{stop} {}

  void run() {
    while (relay_next() && await_request()) {
    }
    finish();
  }

private:
  /// Whether another request may follow.
  bool relay_next() {
    auto request = read_request();
    if (!request) return false;
    auto own =
        gate_.judge(*request, std::chrono::system_clock::now(), [this] { return owner_of_peer(browser_->fd()); });
    if (own) return say(*own);
    if (auto reached = reach_daemon(); !reached) return say(refusal_of(*request, 503, reached.error().message));
    auto authorization = authorization_line(where_, &stop_);
    if (!authorization) return say(refusal_of(*request, 403, authorization.error().message));
    up_.replace_head(head_for(where_, *request, *authorization));
    auto answer = relay_answer(*request);
    while (answer && answer->status == 100) answer = relay_answer(*request);
    if (answer && answer->status == 101) return tunnel();
    return answer && answer->keep_alive && request->keep_alive && up_.is_done();
  }

  std::optional<message_head> read_request() {
    up_.expect(message_scanner::kind::request);
    auto until = in(head_time);
    auto whole = up_.read_head(*browser_);
    while (whole && !*whole && wait(POLLIN, 0, until)) whole = up_.read_head(*browser_);
    if (whole && *whole) return up_.message().head();
    if (!whole && !up_.is_broken())
      say(refusal_of({}, whole.error().code == fault::too_large ? 431 : 400, whole.error().message));
    return std::nullopt;
  }

  outcome<void> reach_daemon() {
    if (daemon_) return {};
    return connect_to(where_, &stop_).map([this](auto made) { daemon_ = std::move(made); });
  }

  /// Its head, once all of it has been passed on. The request's body goes up meanwhile: the daemon may answer early.
  std::optional<message_head> relay_answer(const message_head& request) {
    down_.expect(request.method == "HEAD" ? message_scanner::kind::answer_to_head : message_scanner::kind::answer);
    for (;;) {
      bool moved = up_.pass(*browser_, *daemon_);
      auto whole = down_.read_head(*daemon_);
      if (!whole) say(refusal_of(request, 503, "The daemon did not answer: " + whole.error().message));
      if (whole && *whole) break;
      if (!whole || !go_on(moved, POLLIN)) return std::nullopt;
    }
    pump();
    return down_.is_done() ? std::optional{down_.message().head()} : std::nullopt;
  }

  bool tunnel() {
    up_.open_up();
    down_.open_up();
    pump();
    return false;
  }

  /// Both ways, until the daemon's side is over or the browser is gone.
  void pump() {
    for (;;) {
      bool rose = up_.pass(*browser_, *daemon_), fell = down_.pass(*daemon_, *browser_);
      if (down_.is_done() || down_.is_broken()) return;
      if (!go_on(rose || fell, down_.wants_input() ? POLLIN : 0, down_.wants_room() ? POLLOUT : 0)) return;
    }
  }

  /// Waits for what either lane needs, unless something has just moved. False: the browser is gone, or we are to stop.
  bool go_on(bool moved, int of_daemon, int of_browser = 0) {
    if (up_.has_lost_sender()) return false;
    if (moved) return stop_.check().has_value();
    bool only_listens = up_.is_done() || up_.is_broken(); // nothing is read then that would show his leaving
    of_browser |= (up_.wants_input() ? POLLIN : 0) | (only_listens ? POLLRDHUP : 0);
    auto seen = wait(of_browser, of_daemon | (up_.wants_room() ? POLLOUT : 0), never);
    return seen && !(only_listens && (*seen & (POLLRDHUP | POLLHUP | POLLERR)));
  }

  /// False: none comes, or the daemon has closed its connection.
  bool await_request() {
    for (auto until = in(idle_time); daemon_->look() == connection::arrived::nothing;) {
      if (up_.holds_input() || browser_->look() != connection::arrived::nothing) return true;
      if (!wait(POLLIN, POLLIN, until)) break;
    }
    return false;
  }

  /// What has happened at the browser's socket, in poll's words; nothing: the time is up, or we are to stop.
  std::optional<int> wait(int of_browser, int of_daemon, deadline until) {
    pollfd watched[] = {{stop_.fd(), POLLIN, 0},
                        {of_browser ? browser_->fd() : -1, static_cast<short>(of_browser), 0},
                        {of_daemon ? daemon_->fd() : -1, static_cast<short>(of_daemon), 0}};
    int found = ms_until(until) == 0 ? 0 : ::poll(watched, std::size(watched), ms_until(until));
    if (found == 0 || (found < 0 && errno != EINTR) || watched[0].revents) return std::nullopt;
    return watched[1].revents;
  }

  /// An answer of our own, which is the last.
  bool say(std::string_view answer) {
    for (auto until = in(farewell_time); !answer.empty() && wait(POLLOUT, 0, until);) {
      auto put = browser_->send(answer.data(), answer.size());
      if (put < 0 && errno != EAGAIN) break;
      answer.remove_prefix(static_cast<size_t>(std::max<ssize_t>(put, 0)));
    }
    return false;
  }

  /// Hung up on while it sends, the browser might lose the last answer.
  void finish() {
    daemon_.reset();
    ::shutdown(browser_->fd(), SHUT_WR);
    std::array<char, 16 << 10> ignored{};
    for (auto until = in(farewell_time); wait(POLLIN, 0, until);)
      if (browser_->receive(ignored.data(), ignored.size()) <= 0) return;
  }

  std::unique_ptr<connection> browser_, daemon_;
  lane up_, down_;
  const endpoint& where_;
  relay_gate& gate_;
  const interrupt& stop_;
};

} // namespace

void relay_browser(unique_fd browser, const endpoint& daemon, relay_gate& gate, const interrupt& stop) {
  relayed_browser{std::move(browser), daemon, gate, stop}.run();
}

} // namespace troupe
