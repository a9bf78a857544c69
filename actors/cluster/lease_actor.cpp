#include "actors/cluster/lease.hpp"

#include "actors/cluster/fence_guard.hpp"
#include "actors/cluster/lease_fencing.hpp"
#include "actors/cluster/lost_pools.hpp"
#include "actors/cluster/takeover_steps.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/instance_steps.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_shares.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr int64_t lease_seconds_min = 10; // a few elections fit into it
constexpr int renewals_per_lease = 10;
constexpr fence::time failure_pause{500};
constexpr int64_t restart_lease_seconds = 400; // of which five minutes are usable

// The last quarter is for the instances to die, and for clocks that run at different speeds.
fence::time usable_part(int64_t seconds) { return fence::time{seconds * 750}; }

bool has_shared_pool(const snapshot& records) {
  return std::ranges::any_of(keys_of(records, table::own_pools),
                             [&](auto& pool) { return !holder_of(records, own_member(records), pool).empty(); });
}

bool is_on_shared_pool(const snapshot& records, const spec_record& spec) {
  return !holder_of(records, own_member(records), spec.read([](auto s) { return text(s.getPool()); })).empty();
}

/// 0: this server needs none.
int64_t lease_seconds(const snapshot& records) {
  auto threshold = server_number(records, "cluster.healing_threshold");
  if (threshold == 0 || !has_shared_pool(records)) return 0;
  return std::max({threshold, server_number(records, "cluster.offline_threshold"), lease_seconds_min});
}

/// The next instance that this member has a status of, though another one has taken it over, or has deleted it since.
std::optional<std::string> next_taken(const snapshot& records) {
  for (auto& key : keys_of(records, table::statuses)) {
    auto spec = load<schema::InstanceSpec>(records, table::instances, key);
    if (!spec || (other_owner(records, key) != 0 && is_on_shared_pool(records, *spec))) return key;
  }
  return std::nullopt;
}

/// The instances that the fence or a shutdown has stopped, and that wait for their start. A start removes that mark,
/// and so does a failure that will not pass.
std::vector<std::string> instances_awaiting_lease(const snapshot& records) {
  std::vector<std::string> keys;
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    if (has_gone_down(status_record::from_bytes(bytes))) keys.emplace_back(key);
    return true;
  });
  std::erase_if(keys, [&](const std::string& key) {
    const auto spec = own_instance(records, key);
    return !spec || !is_on_shared_pool(records, *spec) || !check_not_suspended(records, instance_with_key(key).project);
  });
  return keys;
}

/// `seconds` 0: it is given up.
batch renewal(const snapshot& records, int64_t seconds, const std::vector<std::string>& unfenced_pools) {
  auto self = own_member(records);
  auto before = find_lease(records, self);
  if (seconds == 0 && !before) return {};
  auto next = lease_record::make([&](schema::Lease::Builder l) {
    // A new lease does not begin at 1: the leader would take it for one that it saw long ago.
    l.setRenewal(before ? before->read([](auto was) { return was.getRenewal(); }) + 1
                        : static_cast<uint64_t>(now_ns()));
    l.setSeconds(static_cast<uint32_t>(seconds));
    fill(l.initUnfencedPools(static_cast<unsigned>(unfenced_pools.size())), unfenced_pools);
  });
  auto here = location_of_member(self);
  batch out{{unchanged(records, table::leases, here)},
            {seconds == 0 ? erase(table::leases, here) : put(table::leases, here, next)}};
  if (!records.get(table::meta, gone_down_key) && records.get(table::counters, shutdown_note(self)))
    out.writes.push_back(erase(table::counters, shutdown_note(self)));
  if (is_revoked(before))
    out.events.push_back(member_event({}, own_name(records, {}), "cluster-member-lease-regained"));
  return out;
}

class lease_actor {
public:
  lease_actor(caf::event_based_actor* self, services& with, blocking_pool& threads)
      : with_{with}, threads_{threads}, guard_{self, with, threads}, rounds_{self, [this] { keep_lease(); }},
        fibers_{self} {
    fibers_.run([this] {
      static_cast<void>(guard_.ensure_running()); // a renewal reports its failure
      rounds_.request();
    });
  }

  handlers messages() {
    return handlers{
        [this](standing_changed) { rounds_.request(); },
        [this](const records_changed&) { rounds_.request(); },
        [this](extend_lease) { return fibers_.reply_with([this] { return extend_for_restart(); }); },
        [this](const step_act& act) {
          return fibers_.reply_in_turn(with_, act, [this, act] { return run_takeover_step(with_, act.step()); });
        },
        [](const step_undo&) -> answers<void> { return {}; },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  void keep_lease() {
    if (is_clustered(with_.db.read()) && !with_.cluster->now().current) return;
    const auto seconds = lease_seconds(with_.db.read());
    if (seconds > 0 && has_lost_pool_for_long())
      return report_failure({fault::unavailable, "It has lost a storage pool that other members reach"});
    if (seconds > 0 || has_stored_lease() || fence_.deadline()) return renew_and_schedule(seconds);
    if (has_shared_pool(with_.db.read()) && start_waiting_instances()) rounds_.request_after(failure_pause);
  }

  bool has_stored_lease() const {
    const auto records = with_.db.read();
    return find_lease(records, own_member(records)).has_value();
  }

  // The instances then end and fail over as if the member were offline, and Ceph blocklists their clients.
  bool has_lost_pool_for_long() {
    constexpr fence::time grace{20'000}; // when Ceph itself fails or returns, the members notice it at different times
    if (!needs_failover_for_pools(with_.db.read()))
      pool_lost_at_.reset();
    else if (!pool_lost_at_)
      pool_lost_at_ = fence::now();
    return pool_lost_at_ && fence::now() - *pool_lost_at_ >= grace;
  }

  void renew_and_schedule(int64_t usual_seconds) {
    const auto seconds =
        is_stopping_ && usual_seconds > 0 ? std::max(usual_seconds, restart_lease_seconds) : usual_seconds;
    const auto next_at = fence::now() + fence::time{std::max(seconds, lease_seconds_min) * 1000 / renewals_per_lease};
    if (const auto renewed = renew(seconds, usual_seconds); !renewed) return report_failure(renewed.error());
    was_revoked_ = false;
    logged_failure_.clear();
    with_.ready->note_change();
    if (!fence_.is_closed()) start_waiting_instances();
    rounds_.request_after(std::max(next_at - fence::now(), fence::time{}));
  }

  void report_failure(const error& cause) {
    if (std::exchange(logged_failure_, cause.message) != cause.message)
      log().warn("This member's lease was not renewed: {}", cause.message);
    rounds_.request_after(failure_pause);
  }

  // The fence is set before the cluster learns of a lease, and never later than the end of the shortest lease that the
  // cluster may know. It advances only after the commit, counted from the time before that commit.
  outcome<void> renew(int64_t seconds, int64_t usual_seconds) {
    const auto deadline = fence::now() + usable_part(seconds);
    if (seconds > 0) TRY(limit_fence_to(deadline));
    TRY(guard_.ensure_running());
    TRY(check_watchdog(usual_seconds));
    TRY(commit_planned_and_wait(with_, [&](const snapshot& records) {
      was_revoked_ = was_revoked_ || is_revoked(find_lease(records, own_member(records)));
      return renewal(records, seconds, fencing_.unfenced_pools);
    }));
    if (was_revoked_ || fence_.is_closed()) TRY(forget_taken_instances());
    return advance_fence(seconds > 0 ? std::optional{deadline} : std::nullopt);
  }

  outcome<void> limit_fence_to(fence::time deadline) {
    return run_blocking(threads_, [own_fence = fence_, deadline] {
      const auto current = own_fence.deadline();
      return !current || *current > deadline ? own_fence.set_deadline(deadline) : outcome<void>{};
    });
  }

  // The watchdog changes only here, after the cluster has stopped relying on its former setting.
  outcome<void> advance_fence(std::optional<fence::time> deadline) {
    return run_blocking(threads_, [own_fence = fence_, watchdog = fencing_.wanted, deadline]() -> outcome<void> {
      TRY(deadline ? own_fence.set_deadline(*deadline) : own_fence.lift());
      return own_fence.want_watchdog(watchdog);
    });
  }

  outcome<void> check_watchdog(int64_t seconds) {
    fencing_ = TRY(run_blocking(threads_, [&with = with_, seconds]() -> outcome<lease_fencing> {
      return check_fencing(with.db, with.dir, seconds);
    }));
    arming_rounds_ = fencing_.is_arming ? arming_rounds_ + 1 : 0;
    if (arming_rounds_ > renewals_per_lease && !fence_.is_closed())
      fencing_.problem = "troupe-fence has not armed the watchdog; if it is of an earlier release, restart the host";
    if (std::exchange(watchdog_warning_, fencing_.problem) == fencing_.problem) return {};
    if (fencing_.problem.empty())
      resolve_warning(with_, warnings::no_watchdog, "", "");
    else
      raise_warning(with_, warnings::no_watchdog, "", "", fencing_.problem);
    return {};
  }

  // One may still run, if the guard was killed together with the daemon.
  outcome<void> forget_taken_instances() {
    while (const auto key = next_taken(with_.db.read())) {
      const auto instance = instance_with_key(*key);
      const auto type = type_of(with_.db.read(), instance.project, instance.name);
      TRY(perform_steps(fibers_.self, with_, {halt_step(instance, forced_stop), forget_step(instance, type)}));
      TRY(await_commit(fibers_.self, with_, {{}, {erase(table::statuses, *key)}}));
    }
    return {};
  }

  /// False: none waits for its start. A start that fails is repeated in the next round.
  bool start_waiting_instances() {
    const auto records = with_.db.read();
    const auto keys = instances_awaiting_lease(records);
    for (const auto& key : keys) {
      if (!has_available_pools(with_, key) || records.get(table::counters, takeover_note(key))) continue;
      if (!starting_.insert(key).second) continue;
      fibers_.run([this, key] {
        const auto instance = instance_with_key(key);
        const letter_to_instance start{instance, change_to(instance.project, "start")};
        static_cast<void>(run_operation(fibers_.self, with_, role::instances, start));
        starting_.erase(key);
      });
    }
    return !keys.empty();
  }

  outcome<void> extend_for_restart() {
    constexpr std::chrono::seconds patience{3};
    if (!fence_.deadline() || with_.cluster->now().leader == 0) return {};
    is_stopping_ = true;
    finishes_within(fibers_.self, patience, [this] {
      with_.ready->wait_until([this] { return with_.cluster->now().current; });
      rounds_.request();
      rounds_.wait_for_requested();
    });
    return {};
  }

  services& with_;
  blocking_pool& threads_;
  const fence fence_ = fence_of(with_.dir);
  bool is_stopping_ = false; // the daemon is about to stop
  bool was_revoked_ = false; // since the last renewal that succeeded
  std::string logged_failure_;
  std::set<std::string> starting_; // keys of instances
  lease_fencing fencing_ = {};
  std::optional<std::string> watchdog_warning_; // nullopt: not checked yet
  int arming_rounds_ = 0;
  std::optional<fence::time> pool_lost_at_;
  fence_guard guard_;
  serial_task rounds_;
  actor_fibers fibers_;
};

} // namespace

caf::behavior lease(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  return make_actor_state<lease_actor>(self, with, threads).messages();
}

} // namespace troupe
