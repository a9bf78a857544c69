#include "tests/sim/network.hpp"

#include "actors/cluster/membership.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "runtime/awaited.hpp"
#include "tests/sim/transfers.hpp"

#include <utility>

namespace troupe::sim {
namespace {

std::map<std::pair<uint32_t, uint32_t>, int> cuts;
std::vector<std::shared_ptr<connection>> open_connections;

/// Empty: it is no member.
std::string member_fingerprint(const daemon& of) {
  static std::map<std::string, std::string> by_record;
  auto record = unchanged(of.with->db.read(), table::meta, own_pair_key).value;
  if (!record) return {};
  auto [known, is_new] = by_record.try_emplace(*record);
  if (is_new)
    known->second = pair_record::from_bytes(*record).read(
        [](auto pair) { return parse_certificate(view(pair.getCertificate()))->fingerprint; });
  return known->second;
}

// As member_caller::until_lost.
bool is_lost(const services& with, member_id whom) {
  auto member = find_member(with.db.read(), whom);
  return whom != own_member(with.db.read()) &&
         (!member || !member->online || with.cluster->time_without_leader() > leader_patience);
}

using call_result = std::shared_ptr<std::optional<outcome<bus_call::result>>>;

tl::unexpected<error> no_answer() { return fail(fault::unavailable, "The cluster member does not answer"); }

void serve_bus_call(services& with, const std::string& sender, const bus_call_ptr& call, const call_result& result) {
  auto door = cluster_door::of(with);
  auto from = door->member_of({.shown = std::make_shared<certificate>(certificate{.fingerprint = sender})});
  if (from == 0) return void(*result = no_answer());
  door->after_applying(
      call->what.read([](auto asked) { return asked.getApplied(); }), [&with, from, what = call->what, result] {
        what.read([&](schema::MemberCall::Reader asked) {
          on_bus::serve_member_call(with, simulated_streams(with), from, asked, [result](auto got) { *result = got; });
        });
      });
}

outcome<bus_call::result> exchange_call(daemon& self, const bus_call_ptr& call) {
  wait_for(network_latency());
  auto peer = known_peer(*self.with, call->whom);
  auto* other = peer ? server_with(peer->fingerprint) : nullptr;
  if (!other || !are_connected(self, *other)) return no_answer();
  auto result = std::make_shared<call_result::element_type>();
  schedule(other, {}, std::bind_front(serve_bus_call, std::ref(*other->with), member_fingerprint(self), call, result));
  auto has_arrived = [&] { return *result && are_connected(self, *other); };
  for (auto patience = 4s; !wait_until([&] { return has_arrived() || other->has_crashed; }, patience); patience = 1s)
    if (is_lost(*self.with, call->whom)) break;
  return has_arrived() ? **result : no_answer();
}

} // namespace

duration network_latency() { return 50us + latency(500us, 30ms); }

std::shared_ptr<connection> connection::open(daemon& from, daemon& to) {
  return open_connections.emplace_back(new connection{from, to});
}

void connection::send(side to, std::function<void()> arrival) {
  if (at(to).has_crashed || current_process()->has_crashed) return;
  ends_[to].incoming.push_back(std::move(arrival));
  if (ends_[to].incoming.size() == 1) deliver(to, network_latency());
}

void connection::deliver(side to, duration delay) {
  schedule(&at(to), delay, [self = shared_from_this(), to] {
    auto &from = self->at(to == client ? server : client), &here = self->at(to);
    if (cuts[std::minmax(from.on.id, here.on.id)] > 0) return from.has_crashed ? void() : self->deliver(to, 400ms);
    for (auto& arrival : std::exchange(self->ends_[to].incoming, {})) arrival();
  });
}

void connection::close() {
  for (auto& each : ends_) each.reset = nullptr;
  std::erase(open_connections, shared_from_this());
}

void connection::reset_all(const daemon& crashed) {
  for (auto& one : open_connections)
    for (auto [lost, other] : {std::pair{client, server}, {server, client}})
      if (&one->at(lost) == &crashed && !one->at(other).has_crashed)
        schedule_past_crash(&one->at(other), 40ms + latency(10ms, 3s), [one, other = other] {
          auto then = one->ends_[other].reset;
          one->close();
          if (then) then();
        });
}

daemon* server_with(const std::string& fingerprint) {
  std::vector<daemon*> found;
  for (auto* each : hosts())
    if (auto* one = each->running;
        one && one->https && (one->shown_to_clients == fingerprint || member_fingerprint(*one) == fingerprint))
      found.push_back(one);
  return found.empty() ? nullptr : any_of(found);
}

void send_bus_call(daemon& from, const bus_call_ptr& call) {
  start_fiber(&from, [&from, call] { call->answer(exchange_call(from, call)); });
}

void disconnect(const host& one, const host& other) { ++cuts[std::minmax(one.id, other.id)]; }
void reconnect(const host& one, const host& other) { --cuts[std::minmax(one.id, other.id)]; }

bool are_connected(const process& one, const process& other) {
  return !one.has_crashed && !other.has_crashed && cuts[std::minmax(one.on.id, other.on.id)] == 0;
}

} // namespace troupe::sim
