#include "actors/cluster/members.hpp"

#include "actors/cluster/health.hpp"
#include "actors/cluster/join_tokens.hpp"
#include "actors/cluster/leader_duties.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/peer_discovery.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/serial_task.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/cpu_model.hpp"
#include "backends/instance/vm_accelerators.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

/// Blocks.
std::vector<std::string> read_cpu_features(instance_driver& vm_driver) {
  auto* host = vm_accelerators::of(vm_driver);
  auto features = host ? host->cpu_features() : std::vector<std::string>{};
  return features.empty() ? std::vector<std::string>{no_cpu_features} : features;
}

class members_actor {
public:
  members_actor(caf::event_based_actor* self, services& with)
      : with_{with}, tokens_{self, with, [this] { review(); }}, peers_{self, with},
        leader_{self, with, [this] { review(); }}, ticks_{self, [this] { tick(); }}, fibers_{self} {
    review();
  }

  handlers messages() {
    return handlers{
        [this](const change_members& request) {
          return fibers_.reply_with([this, request] { return commit_planned_and_wait(with_, request.plan); });
        },
        [this](const invite_member& request) {
          return fibers_.reply_with([this, request] { return tokens_.issue(request); });
        },
        [this](await_departure request) {
          return fibers_.reply_with([this, request] { return wait_for_departure(request.who); });
        },
        [this](ask_for_peers request) {
          return fibers_.reply_with([this, request]() -> outcome<void> {
            peers_.ask(request.whom);
            return {};
          });
        },
        [this](dissolve_cluster) -> reply {
          if (all_members(with_.db.read()).size() != 1)
            return error{fault::wrong_state, "Only a cluster of one member can be dissolved"};
          return hand_over(fibers_.self, with_.find(role::store), end_membership{dissolving_batch});
        },
        [this](give_up_vote) {
          return fibers_.reply_with([this]() -> outcome<void> {
            hand_over_vote(fibers_.self, with_);
            return {};
          });
        },
        [this](relieve_member request) {
          const reply_promise<void> promise = promise_of(fibers_.self);
          leader_.relieve(request.who, promise);
          return promise;
        },
        [this](const operation_ended& ended) {
          tokens_.forget(ended.id());
          review();
        },
        [this](const records_changed&) { review(); },
        [this](standing_changed) {
          check_health(true);
          review();
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  using clock = cluster_view::clock;
  static constexpr std::chrono::milliseconds tick_period{500};

  /// Compares the members with what they should be, and starts what is due. It never waits.
  void review() {
    const auto records = with_.db.read();
    const auto standing = with_.cluster->now();
    const auto now = clock::now();
    const bool was_stalled = now - std::exchange(reviewed_at_, now) > tick_period + member_answer_time;
    reviewed_.note_change();
    tokens_.end_used(records);
    leader_.follow(standing, was_stalled);
    if (standing.self == 0) return;

    // No event reports that a member has fallen silent, or that this host has got its address.
    if (standing.leads() || standing.leader == 0 || !open_warnings(records, warnings::address_missing).empty())
      ticks_.request_after(tick_period);
    if (!standing.current || standing.leader == 0) return;
    if (standing.leads()) {
      leader_.assign_votes(records, standing);
      leader_.start_failovers(records);
    }
    if (is_committing_) return;
    if (auto change = due_changes(records, standing); !change.writes.empty())
      fibers_.run([this, change = std::move(change)] { commit_changes(change); });
  }

  void tick() {
    const auto standing = with_.cluster->now();
    if (standing.self != 0 && (standing.leader == 0 || standing.leads())) peers_.ask_next_silent(standing);
    check_health(false);
    review();
  }

  // Several of these replace the same member's record, so only the first that has a change is taken.
  batch due_changes(const snapshot& records, const cluster_view::standing& standing) {
    batch change;
    if (standing.leads()) leader_.add_member_changes(change, records, standing);
    if (change.writes.empty()) note_own_version(change, records, own_format());
    if (change.writes.empty()) note_own_address(change, records);
    if (change.writes.empty()) add_cpu_features(change, records);
    drop_told_addresses(change, records);
    tokens_.erase_ended_invitations(change, records);
    return change;
  }

  void commit_changes(const batch& change) {
    is_committing_ = true;
    const auto committed = await_commit(fibers_.self, with_, change);
    is_committing_ = false;
    if (committed)
      review();
    else
      ticks_.request_after(tick_period);
  }

  // They are read once for each start of the daemon: the CPU, its microcode and QEMU may have changed.
  void add_cpu_features(batch& into, const snapshot& records) {
    const auto member = find_member(records, own_member(records));
    if (!member || groups_with_cpu_model(records, *member).empty()) return;
    if (!cpu_features_) return fibers_.run([this] { load_cpu_features(); });
    const auto& features = *cpu_features_;
    if (features.empty() || features == to_vector(member->record.view()->getCpuFeatures())) return;
    change_member(into, *member,
                  [&](schema::MemberSpec::Builder spec) { fill(spec.initCpuFeatures(count(features)), features); });
  }

  void load_cpu_features() {
    cpu_features_.emplace();
    const auto found = run_blocking(with_.blocking, [&driver = with_.machines]() -> outcome<std::vector<std::string>> {
      return read_cpu_features(driver);
    });
    if (!found) return cpu_features_.reset();
    cpu_features_ = *found;
    fibers_.start([this] { review(); }); // this may still be within the review that has started it
  }

  void check_health(bool has_standing_changed) {
    constexpr std::chrono::seconds health_period{2};
    const bool is_stale = !check_access_is_fresh(with_.db.read(), *with_.cluster);
    const bool was_stale = std::exchange(is_access_stale_, is_stale);
    if (is_stale && !was_stale)
      with_.cluster->tell_of_access(
          message<schema::Event>::make([](auto event) { event.setAction("cluster-quorum-lost"); }));
    if (!has_standing_changed && clock::now() - health_checked_at_ < health_period) return;
    health_checked_at_ = clock::now();
    sync_health_warnings(with_);
  }

  outcome<void> wait_for_departure(member_id who) {
    constexpr std::chrono::seconds patience{30};
    review();
    if (reviewed_.wait_until([&] { return !find_member(with_.db.read(), who); }, patience)) return {};
    return fail(fault::unavailable, "The member will be removed as soon as the other voters have a quorum without it");
  }

  services& with_;
  join_tokens tokens_;
  peer_discovery peers_;
  leader_duties leader_;
  clock::time_point reviewed_at_ = {}, health_checked_at_ = {};
  change_signal reviewed_;
  std::optional<std::vector<std::string>> cpu_features_; // of this host; empty while QEMU is being asked
  bool is_committing_ = false, is_access_stale_ = false;
  serial_task ticks_;
  actor_fibers fibers_;
};

} // namespace

std::vector<duty_facts> duty_facts_of(const snapshot& records, const cluster_view::standing& now) {
  std::map<member_id, duty_facts> all;
  for (auto [id, votes] : now.votes) all[id] = {.id = id, .stays = false, .follows = true, .votes = votes};
  for (auto& one : all_members(records)) {
    auto& facts = all[one.id];
    facts.id = one.id;
    facts.domain = one.record.read([](auto m) { return text(m.getFailureDomain()); });
    facts.stays = one.state != member_state::LEAVING && !is_shut_out(records, one.fingerprint);
    facts.may_vote = one.state != member_state::JOINING;
    facts.answers = facts.online = one.online;
    facts.is_witness = one.is_witness;
  }
  std::vector<duty_facts> out;
  out.reserve(all.size());
  for (auto& [id, facts] : all) out.push_back(std::move(facts));
  return out;
}

caf::behavior members(caf::event_based_actor* self, services& with) {
  return make_actor_state<members_actor>(self, with).messages();
}

} // namespace troupe
