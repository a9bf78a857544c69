#include "tests/sim/network.hpp"

#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/records/location.hpp"
#include "messages/json.hpp"
#include "tests/sim/transfers.hpp"

#include <utility>

namespace troupe::sim {
namespace {

std::map<std::pair<uint32_t, uint32_t>, int> cuts;

duration network_latency() { return 50us + latency(500us, 30ms); }

// As member_client::after_reaching.
void reach_position(const services& with, member_id line, uint64_t number) {
  auto standing = with.cluster->now();
  if (standing.leader != 0 && line != standing.self)
    wait_until([&] { return with.cluster->reached(line) >= number; }, 3s);
}

class simulated_network final : public member_network {
public:
  explicit simulated_network(daemon& of) : self_{of} {}

  // A link delivers in order. Both ends hear of a new one.
  void send(member_id to, link_channel channel, std::string bytes) override {
    digest(bytes);
    auto* other = reachable(to);
    if (other && other->with->cluster->now().self == 0) other = nullptr;
    if (std::exchange(links_[to].peer, other) != other && other) {
      post(self_.with->find(role::news), link_opened{to});
      schedule(other, {}, [other, from = self_.on.id] { post(other->with->find(role::news), link_opened{from}); });
    }
    if (!other) return;
    auto arrival = links_[to].last_arrival = std::max(links_[to].last_arrival, now() + network_latency());
    schedule(other, arrival - now(), [other, channel, from = self_.on.id, bytes = std::move(bytes)] {
      other->with->cluster->hear(from);
      post(other->with->find(channel == link_channel::news ? role::news : role::store), from_member{from, bytes});
    });
  }

  void call(member_id whom, member_request what, member_then then) override {
    start_fiber(&self_, [=, this, sent = call_of(self_.with->db.read(), what)] { then(exchange(whom, sent)); });
  }

  void call_by_rest(member_id whom, member_rest_request what, std::function<void(outcome<std::string>)> then) override {
    require(what.target.starts_with("/internal/cluster/peers"), "There is no model of " + what.target);
    schedule(&self_, network_latency(), [=, this] {
      auto* other = reachable(whom);
      if (!other || other->with->cluster->now().self == 0) return then(unreachable(whom));
      bool is_removed = is_shut_out(other->with->db.read(), self_.on.name); // the name is its fingerprint
      then(is_removed ? R"({"removed":true})" : to_json(known_peers(*other->with)));
    });
  }

  void bid_farewell(const member_facts& gone, std::function<void()> then) override {
    if (auto* other = reachable(gone.id))
      start_fiber(other, [&with = *other->with, from = self_.on.id] {
        ask_and_wait(with.system, with.find(role::members), ask_for_peers{from});
      });
    schedule(&self_, 2 * network_latency(), std::move(then));
  }

  void download(member_id, std::string target, std::function<void(outcome<unique_fd>)>) override {
    require(false, "There is no model of " + target);
  }
  void members_changed() override {}

private:
  static tl::unexpected<error> unreachable(member_id whom) {
    return fail(fault::unavailable, "Cluster member " + std::to_string(whom) + " does not answer");
  }

  daemon* reachable(member_id whom) const {
    auto* other = whom > 0 ? hosts().at(whom - 1)->running : nullptr;
    return other && are_connected(self_, *other) && other->with->find(role::bus_door) ? other : nullptr;
  }

  // As member_caller::until_lost.
  bool is_lost(member_id whom) const {
    auto member = find_member(self_.with->db.read(), whom);
    return whom != self_.on.id &&
           (!member || !member->online || self_.with->cluster->time_without_leader() > leader_patience);
  }

  outcome<member_reply> exchange(member_id whom, const message<schema::MemberCall>& sent) {
    wait_for(network_latency());
    auto* other = reachable(whom);
    if (!other) return unreachable(whom);
    auto result = std::make_shared<std::optional<message<schema::MemberResult>>>();
    start_fiber(other, [&with = *other->with, from = self_.on.id, sent, result] {
      sent.read([&](schema::MemberCall::Reader asked) {
        reach_position(with, cluster_view::log_line, asked.getApplied());
        on_bus::serve_member_call(with, simulated_streams(with), from, asked, [result](auto got) { *result = got; });
      });
    });
    auto has_arrived = [&] { return *result && are_connected(self_, *other); };
    for (auto patience = 4s; !wait_until([&] { return has_arrived() || other->has_crashed; }, patience); patience = 1s)
      if (is_lost(whom)) break;
    if (!has_arrived()) return unreachable(whom);
    return (*result)->read([&](schema::MemberResult::Reader got) {
      reach_position(*self_.with, cluster_view::log_line, got.getApplied());
      reach_position(*self_.with, whom, got.getEvents());
      return reply_in(got);
    });
  }

  struct link {
    daemon* peer = nullptr;
    duration last_arrival = {};
  };
  daemon& self_;
  std::map<member_id, link> links_;
};

} // namespace

std::shared_ptr<member_network> make_network(daemon& of) { return std::make_shared<simulated_network>(of); }

void disconnect(const host& one, const host& other) { ++cuts[std::minmax(one.id, other.id)]; }
void reconnect(const host& one, const host& other) { --cuts[std::minmax(one.id, other.id)]; }

bool are_connected(const process& one, const process& other) {
  return !one.has_crashed && !other.has_crashed && cuts[std::minmax(one.on.id, other.on.id)] == 0;
}

} // namespace troupe::sim
