#include "backends/instance/agent/basic_agent.hpp"
#include "backends/instance/agent/guest_text.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/sockets.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <future>
#include <mutex>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

using nlohmann::json;
using qemu::member_of, qemu::number_of, qemu::text_of;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds patience{5000}, report_patience{2000};
constexpr milliseconds write_out_patience{20000}; // its disks get what is in memory
constexpr size_t said_max = 1 << 20;              // bytes until an answer has come
constexpr size_t word_max = 200;                  // bytes
constexpr size_t cards_max = 100, addresses_max = 100;
constexpr char delimiter = '\xff'; // in no JSON: whoever reads forgets what came before

tl::unexpected<error> silent() { return fail(fault::timed_out, "QEMU's agent in the instance did not answer in time"); }
tl::unexpected<error> nonsense() {
  return fail(fault::backend_failed, "QEMU's agent in the instance sent an invalid reply");
}

/// The port as a stream of lines, which may begin with what others were told.
class port_stream {
public:
  explicit port_stream(unique_fd socket) : socket_{std::move(socket)} {}

  outcome<void> send(std::string_view bytes, steady_clock::time_point until) {
    while (!bytes.empty()) {
      auto sent = send_with(socket_.get(), bytes, -1, MSG_DONTWAIT);
      if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
      if (sent >= 0) continue;
      if (errno != EAGAIN) return gone();
      if (!wait(POLLOUT, until)) return silent();
    }
    return {};
  }

  outcome<std::string> read_line(steady_clock::time_point until) {
    for (;;) {
      if (auto end = pending_.find('\n'); end != pending_.npos) {
        auto line = pending_.substr(0, end);
        pending_.erase(0, end + 1);
        return line.substr(line.rfind(delimiter) + 1);
      }
      std::array<char, 16 << 10> block;
      auto got = ::recv(socket_.get(), block.data(), block.size(), MSG_DONTWAIT);
      if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) return gone();
      if (got > 0) pending_.append(block.data(), static_cast<size_t>(got));
      if (got > 0 && (said_ += static_cast<size_t>(got)) > said_max) return nonsense();
      if (got < 0 && !wait(POLLIN, until)) return silent();
    }
  }
  void count_anew() { said_ = 0; }

private:
  static tl::unexpected<error> gone() { return fail(fault::wrong_state, "The virtual machine is not running"); }
  bool wait(short events, steady_clock::time_point until) const {
    pollfd one{socket_.get(), events, 0};
    auto left = std::chrono::ceil<milliseconds>(until - steady_clock::now()).count();
    return left > 0 && ::poll(&one, 1, static_cast<int>(left)) != 0;
  }

  unique_fd socket_;
  std::string pending_;
  size_t said_ = 0;
};

std::string command(const char* name, json arguments) {
  json out{{"execute", name}};
  if (!arguments.empty()) out["arguments"] = std::move(arguments);
  return dump_json(out) + '\n';
}

guest_report::address address_of(const json& from) {
  auto shown = guest::tame(text_of(from, "ip-address"), word_max);
  bool v4 = text_of(from, "ip-address-type") == "ipv4";
  bool own = shown == "::1" || (v4 && shown.starts_with("127."));
  bool link = (!v4 && shown.starts_with("fe80:")) || (v4 && shown.starts_with("169.254."));
  return {v4 ? "inet" : "inet6", std::move(shown),
          own    ? "local"
          : link ? "link"
                 : "global",
          static_cast<uint32_t>(std::clamp<int64_t>(number_of(from, "prefix"), 0, 128))};
}

guest_report::card card_of(const json& from) {
  guest_report::card out;
  out.name = guest::tame(text_of(from, "name"), word_max);
  bool loopback = out.name == "lo";
  if (!loopback) out.hwaddr = guest::tame(text_of(from, "hardware-address"), word_max);
  out.type = loopback ? "loopback" : "broadcast";
  auto& counted = member_of(from, "statistics");
  auto figure = [&](const char* name) { return static_cast<uint64_t>(std::max<int64_t>(number_of(counted, name), 0)); };
  out.received = figure("rx-bytes");
  out.sent = figure("tx-bytes");
  out.packets_received = figure("rx-packets");
  out.packets_sent = figure("tx-packets");
  out.errors_received = figure("rx-errs");
  out.errors_sent = figure("tx-errs");
  out.drops_received = figure("rx-dropped");
  out.drops_sent = figure("tx-dropped");
  for (auto& each : member_of(from, "ip-addresses"))
    if (out.addresses.size() < addresses_max) out.addresses.push_back(address_of(each));
  out.state = out.addresses.empty() ? "down" : "up"; // it does not say
  return out;
}

class qemu_agent final : public basic_agent {
public:
  explicit qemu_agent(std::string socket) : path_{std::move(socket)} { connect(); }
  ~qemu_agent() override { static_cast<void>(let_go()); }

  std::optional<guest_report> report() override {
    auto cards = ask("guest-network-get-interfaces", {}, report_patience);
    if (!cards || !cards->is_array()) return std::nullopt;
    guest_report out;
    for (auto& each : *cards)
      if (out.cards.size() < cards_max) out.cards.push_back(card_of(each));
    return out;
  }

  outcome<void> request_stop(bool reboot) override {
    std::unique_lock one{asking_, patience};
    if (!one) return silent();
    auto until = steady_clock::now() + patience;
    auto there = begin(until);
    if (!there) return there;
    return stream_->send(command("guest-shutdown", {{"mode", reboot ? "reboot" : "powerdown"}}), until); // no answer
  }

  void set_clock() override {
    auto now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::nanoseconds{1};
    static_cast<void>(ask("guest-set-time", {{"time", now}}, patience));
  }

  outcome<void> hold_writes(std::chrono::seconds most) override {
    static_cast<void>(let_go());
    auto held = ask("guest-fsfreeze-freeze", {}, write_out_patience);
    if (!held && held.error().code != fault::timed_out) return tl::unexpected{held.error()};
    std::lock_guard one{holding_}; // who did not answer in time may hold them all the same
    released_ = std::promise<void>{};
    letting_go_ = std::async(std::launch::async, [this, most, told = released_.get_future()] {
      bool asked = told.wait_for(most) == std::future_status::ready;
      auto done = thaw();
      return asked || !done ? done : silent();
    });
    return held ? outcome<void>{} : tl::unexpected{held.error()};
  }
  outcome<void> release_writes() override {
    auto done = let_go();
    return done ? std::move(*done) : thaw(); // held by a daemon before us, or not at all
  }

private:
  /// What became of it, if we held them.
  std::optional<outcome<void>> let_go() {
    std::lock_guard one{holding_};
    if (!letting_go_.valid()) return std::nullopt;
    released_.set_value();
    return letting_go_.get();
  }
  outcome<void> thaw() {
    auto done = ask("guest-fsfreeze-thaw", {}, write_out_patience);
    return done ? outcome<void>{} : tl::unexpected{done.error()};
  }

  // QEMU takes one visitor at a time, and an agent whose port has none looks for one ten times a second.
  void connect() {
    stream_.reset();
    if (auto socket = connect_to_path(path_)) stream_.emplace(std::move(socket));
  }

  /// From here on the next line answers the next command.
  outcome<void> begin(steady_clock::time_point until) {
    if (!stream_) connect();
    if (!stream_) return fail(fault::wrong_state, "The virtual machine is not running");
    stream_->count_anew();
    auto number = ++last_;
    auto sent = stream_->send(delimiter + command("guest-sync-delimited", {{"id", number}}), until);
    if (!sent) return sent;
    for (;;) {
      auto line = stream_->read_line(until);
      if (!line) return tl::unexpected{line.error()};
      auto said = parse_json_text(*line);
      if (said && number_of(*said, "return", -1) == number) return {};
    }
  }

  outcome<json> converse(const char* name, json arguments, steady_clock::time_point until) {
    auto line =
        begin(until).and_then([&] { return stream_->send(command(name, std::move(arguments)), until); }).and_then([&] {
          return stream_->read_line(until);
        });
    if (!line) return tl::unexpected{line.error()};
    auto said = parse_json_text(*line);
    if (!said || !said->is_object()) return nonsense();
    if (auto answer = said->find("return"); answer != said->end()) return std::move(*answer);
    auto why = text_of(member_of(*said, "error"), "desc");
    return fail(fault::backend_failed,
                "QEMU's agent in the instance: " + guest::tame(std::move(why), guest::sentence_bytes_max));
  }

  outcome<json> ask(const char* name, json arguments, milliseconds most) {
    std::unique_lock one{asking_, most};
    if (!one) return silent();
    auto answer = converse(name, std::move(arguments), steady_clock::now() + most);
    // Nobody shall be told later what nobody wants any more.
    if (!answer && answer.error().code != fault::backend_failed) connect();
    return answer;
  }

  const std::string path_;
  std::timed_mutex asking_;
  std::optional<port_stream> stream_;
  int64_t last_ = steady_clock::now().time_since_epoch().count() & 0xffffffff; // other daemons had other numbers
  std::mutex holding_;
  std::promise<void> released_;
  std::future<outcome<void>> letting_go_;
};

} // namespace

std::shared_ptr<basic_agent> make_qemu_agent(std::string socket) {
  return std::make_shared<qemu_agent>(std::move(socket));
}

} // namespace troupe
