#include "gateway/bus_door.hpp"

#include "actors/cluster/health.hpp"
#include "actors/cluster/membership.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/error.hpp"
#include "gateway/bus/forwarding.hpp"
#include "gateway/bus/login.hpp"
#include "gateway/bus/mailbox.hpp"
#include "gateway/bus/member_caller.hpp"
#include "gateway/bus/place.hpp"
#include "gateway/bus/throttled_stream.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/http/door_limits.hpp"
#include "gateway/http/http_listener.hpp"
#include "gateway/http/stream_relay.hpp"
#include "gateway/oidc/oidc_gate.hpp"
#include "gateway/trust/authentication_log.hpp"
#include "gateway/trust/bearer_token.hpp"
#include "gateway/trust/cookie_connections.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "gateway/trust/trust.hpp"
#include "messages/bus.capnp.h"
#include "messages/rights.hpp"

#include <capnp/rpc-twoparty.h>
#include <future>
#include <map>
#include <sys/socket.h>
#include <thread>

namespace troupe {
namespace {

// What one session may cost; docs/reference/bus.md lists the numbers.
constexpr size_t words_in_flight_max = 128 << 10; // parameters of unanswered calls; then the session is not read from
constexpr size_t unsent_bytes_max = 4 << 20;      // of answers; then, too
constexpr capnp::ReaderOptions frame_limits{1 << 20, 64}; // words of one message, depth of its pointers
constexpr unsigned events_between_polls = 8; // so that a flood on one connection does not starve the others

constexpr size_t strangers_max = 32;
constexpr auto login_time = 5 * kj::SECONDS;

class task_errors final : public kj::TaskSet::ErrorHandler {
public:
  void taskFailed(kj::Exception&& why) override { log().info("Bus: {}", why.getDescription().cStr()); }
};

struct connection {
  on_bus::session_ptr of;
  on_bus::throttled_stream stream;
  capnp::AsyncIoMessageStream messages{stream}; // one by one: newer versions of Cap'n Proto else read many ahead
  capnp::TwoPartyVatNetwork network{messages, capnp::rpc::twoparty::Side::SERVER, frame_limits};
  capnp::RpcSystem<capnp::rpc::twoparty::VatId> rpc;
  kj::PromiseFulfillerPair<void> cut = kj::newPromiseAndFulfiller<void>();
  kj::Promise<void> expiry = nullptr; // of the token with which it has logged in

  connection(on_bus::session_ptr session, kj::Own<kj::AsyncIoStream> from, capnp::Capability::Client bootstrap)
      : of{std::move(session)}, stream{kj::mv(from), [this] { return may_read(); }}, rpc{capnp::makeRpcServer(
                                                                                         network, kj::mv(bootstrap))} {
    rpc.setFlowLimit(words_in_flight_max);
    of->on_answered = [this] { stream.look_again(); };
  }
  ~connection() noexcept(false) { // handles may keep the session
    of->on_answered = nullptr;
    of->trusted = [] { return false; };
    of->members.clear();
  }
  KJ_DISALLOW_COPY(connection);

  bool may_read() {
    return network.getCurrentQueueSize() <= unsent_bytes_max && of->at_work < of->share.at_work_max(of.get());
  }
  kj::Promise<void> end() { return network.onDisconnect().exclusiveJoin(kj::mv(cut.promise)); }
};

// Who comes over TLS: what the handshake has proved, and our end of the way to him.
struct arrival {
  http_peer peer;
  unique_fd socket;
  std::shared_ptr<activity> doings = std::make_shared<activity>();
  std::optional<principal> forwarded = {}; // in whose name another member of the cluster comes
  member_id member = 0;                    // the ID of that member
};
using arrivals = on_bus::mailbox<arrival>;
using outgoing_calls = on_bus::mailbox<bus_call_ptr>;

// On the loop of the TLS streams. Between that and the bus thread a socket pair carries the plain bytes: each side
// waits for the other in the way it does anyway.
void hand_over(arrivals& to, std::unique_ptr<http_stream> stream) {
  auto ends = relay_sockets();
  if (!ends) return; // it is closed
  arrival one{stream->peer(), std::move(ends->second)};
  auto doings = one.doings;
  to.put(std::move(one));
  stream_relay::start(std::move(stream), std::move(ends->first), std::move(doings));
}

principal peer_of(kj::AsyncIoStream& stream) {
  ucred who{};
  unsigned size = sizeof who;
  stream.getsockopt(SOL_SOCKET, SO_PEERCRED, &who, &size);
  return unix_principal(who.uid);
}

std::shared_ptr<header> head_of(principal who) {
  auto head = std::make_shared<header>();
  head->who = std::move(who);
  return head;
}

bool is_known(const principal& who) { return who.level >= trust::granted; }

} // namespace

struct bus_door::data {
  door_context& shared;
  trusted trusts;
  arrivals guests;
  outgoing_calls calls;
  std::unique_ptr<unix_listener> listener;
  std::thread thread;
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> close, end; // of the socket, of the thread

  std::unique_ptr<http_server> make_server() {
    return std::make_unique<http_server>(
        shared.with.io, http_limits_of(door_kind::bus_tls),
        [this](std::unique_ptr<http_stream> stream) { hand_over(guests, std::move(stream)); });
  }
};

namespace {

struct stranger {
  connection* at;
  http_peer peer;
};

// Everything that lives on the bus thread.
class bus_loop {
public:
  bus_loop(door_context& shared, bus_door::trusted& trusts)
      : shared_{shared}, with_{shared.with}, trusts_{trusts}, log_{shared.with} {
    io_.waitScope.setBusyPollInterval(events_between_polls);
  }

  void run(unique_fd socket, arrivals& guests, outgoing_calls& calls, kj::Promise<void> close, kj::Promise<void> end) {
    auto receiver = io_.lowLevelProvider->wrapListenSocketFd(socket.release(), socket_flags);
    auto& from = *receiver;
    connections_.add(accept_all(from).exclusiveJoin(kj::mv(close)).attach(kj::mv(receiver)));
    connections_.add(welcome_all(guests));
    connections_.add(send_all(calls));
    end.wait(io_.waitScope);
    ending_ = true;
  }

private:
  static constexpr unsigned socket_flags = kj::LowLevelAsyncIoProvider::TAKE_OWNERSHIP |
                                           kj::LowLevelAsyncIoProvider::ALREADY_CLOEXEC |
                                           kj::LowLevelAsyncIoProvider::ALREADY_NONBLOCK;

  // No descriptor left (or the like): pauses instead of asking again at once.
  kj::Promise<void> accept_all(kj::ConnectionReceiver& from) {
    return from.accept()
        .then(
            [this](kj::Own<kj::AsyncIoStream>&& stream) -> kj::Promise<void> {
              if (has_room()) let_in(kj::mv(stream));
              return kj::READY_NOW;
            },
            [this](kj::Exception&& why) -> kj::Promise<void> {
              log().warn("Bus: {}", why.getDescription().cStr());
              return io_.provider->getTimer().afterDelay(100 * kj::MILLISECONDS);
            })
        .then([this, &from] { return accept_all(from); });
  }

  // Who has nothing under way can come again: who has had nothing for longest goes.
  bool has_room() {
    if (local_.size() < limits_of(door_kind::bus_unix).connections) return true;
    auto goes = local_.end();
    for (auto at = local_.begin(); at != local_.end(); ++at) {
      auto& doings = *at->second->of->doings;
      if (!doings.idle()) continue;
      if (goes == local_.end() || doings.rested_at() < goes->second->of->doings->rested_at()) goes = at;
    }
    if (goes == local_.end()) return false;
    goes->second->cut.fulfiller->fulfill();
    local_.erase(goes);
    return true;
  }

  void let_in(kj::Own<kj::AsyncIoStream> stream) {
    auto who = peer_of(*stream);
    auto serial = ++last_local_;
    auto& made = begin(kj::mv(stream), std::move(who), kj::defer([this, serial] { local_.erase(serial); }));
    local_.emplace(serial, &made);
  }

  kj::Promise<void> welcome_all(arrivals& guests) {
    return guests.filled().then([this, &guests] {
      for (auto& one : guests.take()) try {
          welcome(std::move(one));
        } catch (const std::exception& broken) { // malformed stored data; the next is welcome all the same
          log().error("Bus: {}", broken.what());
        }
      return welcome_all(guests);
    });
  }

  kj::Promise<void> send_all(outgoing_calls& calls) {
    return calls.filled().then([this, &calls] {
      for (auto& one : calls.take()) connections_.add(members_.send(one));
      return send_all(calls);
    });
  }

  // The member ends the session when its caller is not trusted any more. The session of a removed member is refused.
  void welcome_member(arrival one) {
    auto stream = io_.lowLevelProvider->wrapSocketFd(one.socket.release(), socket_flags);
    auto& made = begin(kj::mv(stream), *one.forwarded, nullptr, on_bus::member_root);
    made.of->member = one.member;
    made.of->trusted = [&with = with_, id = one.member, fingerprint = one.peer.shown->fingerprint] {
      auto peer = known_peer(with, id);
      return peer && peer->fingerprint == fingerprint;
    };
  }

  caller fresh_caller(const http_peer& peer, const std::string& token = {}) const {
    auto records = with_.db.read();
    auto out = caller_of(peer, records);
    if (!token.empty()) out = caller_by_bearer_token(token, peer.address, records).value_or(out);
    return peer.address.empty() ? out : if_access_is_fresh(out, records);
  }

  caller fresh_oidc_caller(caller at_login) const {
    if (!is_known(at_login.who)) return at_login;
    auto records = with_.db.read();
    auto now = with_current_permissions(at_login.who, records);
    if (!now) return {{.level = trust::none}, now.error().message, now.error()};
    at_login.who = *now;
    return if_access_is_fresh(at_login, records);
  }

  caller if_access_is_fresh(caller out, const snapshot& records) const {
    if (auto fresh = check_access_is_fresh(records, *with_.cluster); !fresh) {
      out.who.level = trust::none;
      out.doubt = fresh.error().message;
    }
    return out;
  }

  // Who is not known goes again: his end of the socket pair closes with ours.
  void welcome(arrival one) {
    if (one.forwarded) return welcome_member(std::move(one));
    if (!one.peer.shown) return await_login(std::move(one));
    auto caller = fresh_caller(one.peer);
    if (!is_known(caller.who)) return turn_away(one.peer, std::move(caller));
    log_.came_in(*head_of(caller.who));
    if (caller.until) trusts_(caller.who.username, caller.until);
    auto stream = io_.lowLevelProvider->wrapSocketFd(one.socket.release(), socket_flags);
    auto& made = begin(kj::mv(stream), std::move(caller.who), nullptr);
    made.of->doings = std::move(one.doings);
    made.of->address = one.peer.address;
    made.of->trusted = [this, peer = std::move(one.peer), &made] {
      return still_trusts(peer, made, fresh_caller(peer));
    };
  }

  // Such a client is not trusted yet, so its time, its bytes and the number of them are limited.
  void await_login(arrival one) {
    auto id = ++last_local_;
    auto reject = [this, id] {
      auto waiting = strangers_.extract(id);
      if (!waiting) return;
      turn_away(waiting.mapped().peer, fresh_caller(waiting.mapped().peer));
      waiting.mapped().at->cut.fulfiller->fulfill();
    };
    if (strangers_.size() >= strangers_max)
      strangers_.extract(strangers_.begin()).mapped().at->cut.fulfiller->fulfill();
    auto deadline = io_.provider->getTimer().afterDelay(login_time).then(kj::cp(reject)).eagerlyEvaluate(nullptr);
    auto& made = begin(io_.lowLevelProvider->wrapSocketFd(one.socket.release(), socket_flags), {.level = trust::none},
                       kj::defer([this, id, deadline = kj::mv(deadline)] { strangers_.erase(id); }), [&](const auto&) {
                         return on_bus::login_root(std::bind_front(&bus_loop::log_in, this, id), reject);
                       });
    made.of->doings = std::move(one.doings);
    made.of->address = one.peer.address;
    made.stream.set_trusted(false);
    strangers_.emplace(id, stranger{&made, std::move(one.peer)});
  }

  stranger waiting_client(uint64_t id) const {
    if (!strangers_.contains(id)) on_bus::refuse(fault::timed_out, "The login came too late");
    return strangers_.at(id);
  }

  kj::Promise<caller> ask_identity_provider(const http_peer& peer, const std::string& token) {
    return on_bus::answered_by<caller>([&](auto answer) {
      with_.io.post([&shared = shared_, peer, token, answer] {
        http_request request;
        request.peer = peer;
        request.headers.emplace_back("Authorization", "Bearer " + token);
        shared.oidc->find_caller(request, [&shared, answer](const caller& found) {
          if (is_known(found.who)) shared.bearers->note(found.who.username, found.who.address);
          answer(found);
        });
      });
    });
  }

  kj::Promise<bus::Bus::Client> log_in(uint64_t id, const std::string& token) {
    auto peer = waiting_client(id).peer;
    if (caller_by_bearer_token(token, peer.address, with_.db.read()))
      return admit(id, [this, peer, token] { return fresh_caller(peer, token); });
    return ask_identity_provider(peer, token).then([this, id](caller&& found) {
      return admit(id, [this, found] { return fresh_oidc_caller(found); });
    });
  }

  bus::Bus::Client admit(uint64_t id, const std::function<caller()>& current) {
    auto it = waiting_client(id);
    auto caller = current();
    if (!is_known(caller.who)) {
      turn_away(it.peer, caller);
      if (caller.refused) on_bus::refuse(caller.refused->code, caller.doubt);
      if (!caller.who.username.empty()) on_bus::refuse(fault::unavailable, caller.doubt);
      on_bus::refuse(fault::forbidden, "This is no token of a bearer identity");
    }
    strangers_.erase(id);
    shared_.bearers->note(caller.who.username, it.peer.address);
    log_.came_in(*head_of(caller.who));
    trusts_(caller.who.username, caller.until);
    if (caller.who.protocol == "oidc") end_at(*it.at, caller.until); // the user may have a longer-lived token too
    it.at->stream.set_trusted(true);
    it.at->of->who = caller.who;
    it.at->of->trusted = [this, it, current] { return still_trusts(it.peer, *it.at, current()); };
    return user_root(it.at->of).castAs<bus::Bus>();
  }

  void end_at(connection& made, int64_t time) {
    auto left = std::clamp<int64_t>(time - now_seconds(), 0, INT32_MAX) * kj::SECONDS;
    made.expiry = io_.provider->getTimer()
                      .afterDelay(left)
                      .then([&made] { made.cut.fulfiller->fulfill(); })
                      .eagerlyEvaluate(nullptr);
  }

  static capnp::Capability::Client user_root(const on_bus::session_ptr& of) {
    return on_bus::handle_of<bus::Bus>({of, head_of(of->who), {}});
  }

  // Looked up for every call, as for every request of REST: a removed certificate counts no more, nor one that has
  // expired; with other rights than before it has to come again.
  bool still_trusts(const http_peer& peer, connection& made, caller now) {
    auto& before = made.of->who;
    bool given_same = now.who.level != trust::granted || now.who.given == before.given ||
                      (before.given && *now.who.given == *before.given);
    if (now.who.level == before.level && now.who.projects == before.projects && given_same) return true;
    turn_away(peer, std::move(now));
    made.cut.fulfiller->fulfill();
    return false;
  }

  void turn_away(const http_peer& peer, caller who) {
    auto why = who.doubt.empty() ? std::string{"The caller does not have the required permission"} : who.doubt;
    log_.turned_away(*head_of(std::move(who.who)), peer, {{"door", "bus"}}, why);
  }

  template <class Leaves>
  connection& begin(kj::Own<kj::AsyncIoStream> stream, principal who, Leaves&& leaves,
                    const std::function<capnp::Capability::Client(const on_bus::session_ptr&)>& make_root = user_root) {
    on_bus::session_ptr session{new on_bus::session{shared_, open_, io_, background_, share_, std::move(who)},
                                [this](on_bus::session* over) {
                                  open_.erase(over);
                                  delete over;
                                }};
    session->ending = &ending_;
    open_.insert(session.get());
    auto root = make_root(session);
    auto made = kj::heap<connection>(std::move(session), kj::mv(stream), kj::mv(root));
    auto& out = *made;
    auto over = made->end();
    connections_.add(over.attach(kj::mv(made), kj::mv(leaves)));
    return out;
  }

  bool ending_ = false;
  door_context& shared_;
  services& with_;
  bus_door::trusted& trusts_;
  authentication_log log_;
  task_errors errors_;
  std::map<uint64_t, connection*> local_; // of the unix socket, in the order they came
  uint64_t last_local_ = 0;
  std::map<uint64_t, stranger> strangers_; // that may still log in
  std::set<const on_bus::session*> open_;
  kj::AsyncIoContext io_ = kj::setupAsyncIo();
  kj::TaskSet background_{errors_};
  on_bus::fair_share share_{kj::systemPreciseMonotonicClock()};
  on_bus::member_caller members_{
      std::make_shared<on_bus::session>(on_bus::session{shared_, open_, io_, background_, share_, {}})};
  kj::TaskSet connections_{errors_};
};

} // namespace

bus_door::bus_door(door_context& shared, trusted trusts)
    : data_{new data{shared, std::move(trusts), {}, {}, nullptr, {}, {}, {}}} {}

bus_door::~bus_door() {
  data_->shared.listeners.close(tls_door::bus);
  if (!data_->thread.joinable()) return;
  data_->end->fulfill();
  data_->thread.join();
}

outcome<void> bus_door::listen(const std::string& unix_socket) {
  auto listener = unix_listener::open(unix_socket, 0600);
  if (!listener) return tl::unexpected{listener.error()};
  data_->listener = std::make_unique<unix_listener>(std::move(*listener));
  std::promise<void> ready;
  data_->thread = std::thread{[this, &ready] {
    bus_loop loop{data_->shared, data_->trusts};
    auto close = kj::newPromiseAndCrossThreadFulfiller<void>();
    auto end = kj::newPromiseAndCrossThreadFulfiller<void>();
    data_->close = kj::mv(close.fulfiller);
    data_->end = kj::mv(end.fulfiller);
    ready.set_value();
    loop.run(data_->listener->take_socket(), data_->guests, data_->calls, kj::mv(close.promise), kj::mv(end.promise));
  }};
  ready.get_future().wait();
  if (auto cluster = cluster_door::of(data_->shared.with)) {
    // Nobody can come from another member before the listeners are there.
    cluster->serve_bus = [&guests = data_->guests](member_id via, const http_peer& peer, principal who,
                                                   unique_fd socket) {
      guests.put({.peer = peer, .socket = std::move(socket), .forwarded = std::move(who), .member = via});
    };
    cluster->use_bus([&calls = data_->calls](bus_call_ptr call) { calls.put(std::move(call)); });
  }
  data_->shared.listeners.open(tls_door::bus, [d = data_.get()] { return d->make_server(); });
  return {};
}

void bus_door::stop_listening() {
  data_->shared.listeners.close(tls_door::bus);
  if (data_->listener) data_->close->fulfill();
}

} // namespace troupe
