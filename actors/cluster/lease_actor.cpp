#include "actors/cluster/lease.hpp"

#include "actors/cluster/lease_fencing.hpp"
#include "actors/cluster/lost_pools.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_taking.hpp"
#include "backends/storage/shared_volumes.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/child.hpp"
#include "runtime/process.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct lease_tick { // INTERNAL
  uint64_t round = 0;
};

constexpr int64_t lease_seconds_min = 10; // a few elections fit into it
constexpr int renewals_per_lease = 10;
constexpr fence::time failure_pause{500};
constexpr int64_t restart_lease_seconds = 400; // of which five minutes are usable
constexpr fence::time extension_patience{3000};
// When Ceph itself fails or returns, the members notice it at different times.
constexpr fence::time lost_pool_grace{20'000};

// The last quarter is for the instances to die, and for clocks that run at different speeds.
fence::time usable_part(int64_t seconds) { return fence::time{seconds * 750}; }

struct lease_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  fence around = fence_of(with.dir);
  std::shared_ptr<child> guard = {};
  uint64_t round = 0; // of renewals
  bool renewing = false, look_again = false, finding_guard = false, guard_is_due = false;
  bool was_revoked = false; // since the last round that succeeded
  std::set<std::string> restarting = {};
  std::vector<std::function<void()>> want_lease = {}, want_records = {};
  std::string trouble = {}; // as it was logged last
  lease_fencing fencing = {};
  std::optional<std::string> fencing_problem = {}; // of the warning
  int arming_rounds = 0;
  std::optional<fence::time> pool_lost_at = {};
  std::function<void()> on_extended = {}; // set once the daemon is stopping
};
using lease_ptr = std::shared_ptr<lease_data>;
using lease_then = std::function<void(const outcome<void>&)>;

void keep_lease(const lease_ptr& me);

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

// ---- the guard

void keep_guard(const lease_ptr& me, const lease_then& then);

void find_guard_later(const lease_ptr& me) {
  if (std::exchange(me->guard_is_due, true)) return;
  send_later(me->self, failure_pause, resume{[me] {
               me->guard_is_due = false;
               keep_guard(me, [](const outcome<void>&) {});
             }});
}

// While none can be started, the daemon does the guard's work.
void keep_guard(const lease_ptr& me, const lease_then& then) {
  if (me->guard || !me->around.deadline()) return then({});
  if (std::exchange(me->finding_guard, true)) return then(fail(fault::busy, ""));
  auto has_ended = std::make_shared<bool>();
  auto ended = [me, has_ended] {
    *has_ended = true;
    me->guard.reset();
    find_guard_later(me);
  };
  auto find = [&with = me->with, back = handle_of(me->self), ended]() -> outcome<std::shared_ptr<child>> {
    if (auto around = fence_of(with.dir); around.is_closed())
      around.kill_inside(lxc::cgroup_tree{cgroup_prefix_of(with.dir)});
    auto tell = [back, ended] { post(back, resume{ended}); };
    auto command = guard_command(with.dir);
    auto pid = find_process(command);
    auto found = pid != 0 ? adopt(with.io, pid, process_start_time(pid), tell)
                          : spawn(with.io, {command}, [tell](child_exit) { tell(); });
    if (!found) return tl::unexpected{found.error()};
    return std::move(*found);
  };
  on_thread_of(me->threads, me->self, find, [me, has_ended, then](const outcome<std::shared_ptr<child>>& found) {
    me->finding_guard = false;
    if (!found || *has_ended) find_guard_later(me);
    if (found && *has_ended) return then(fail(fault::backend_failed, "troupe-fence exited immediately"));
    if (found) me->guard = *found;
    then(found.map([](auto&&) {}));
  });
}

// ---- after a time without the lease

/// The next instance that this member has a status of, though another one has taken it over, or has deleted it since.
std::optional<std::string> next_taken(const snapshot& records) {
  for (auto& key : keys_of(records, table::statuses)) {
    auto spec = load<schema::InstanceSpec>(records, table::instances, key);
    if (!spec || (other_owner(records, key) != 0 && is_on_shared_pool(records, *spec))) return key;
  }
  return std::nullopt;
}

// It may still run, if the guard was killed together with the daemon.
void forget_taken(const lease_ptr& me, const lease_then& then) {
  auto key = next_taken(me->with.db.read());
  if (!key) return then({});
  auto project = key->substr(0, key->find('/')), name = key->substr(key->find('/') + 1);
  config_map args{{"project", project},
                  {"name", name},
                  {"action", "stop"},
                  {"force", "true"},
                  {"type", std::string{word_of(type_of(me->with.db.read(), project, name))}}};
  auto forgotten = [me, then](const outcome<void>& done) { done ? forget_taken(me, then) : then(done); };
  perform_steps(me->self, me->with, {{"instance.halt", args}, {"instance.forget", args}},
                [me, key, forgotten](const outcome<void>& done) {
                  done ? commit(me->self, me->with, {{}, {erase(table::statuses, *key)}}, forgotten) : forgotten(done);
                });
}

/// False: none waits for its start. A start takes the mark away, and so does a failure that will not pass.
bool start_those_gone_down(const lease_ptr& me) {
  auto records = me->with.db.read();
  std::vector<std::string> keys;
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    if (has_gone_down(status_record::from_bytes(bytes))) keys.emplace_back(key);
    return true;
  });
  std::erase_if(keys, [&](auto& key) {
    auto spec = own_instance(records, key);
    return !spec || !is_on_shared_pool(records, *spec) || !check_not_suspended(records, key.substr(0, key.find('/')));
  });
  for (auto& key : keys) {
    if (!has_available_pools(me->with, key) || records.get(table::counters, takeover_note(key))) continue;
    if (!me->restarting.insert(key).second) continue;
    to_instance whom{key.substr(0, key.find('/')), key.substr(key.find('/') + 1)};
    run_operation(me->self, me->with, role::instances, letter_to_instance{whom, change_to(whom.project, "start")},
                  [me, key](const outcome<void>&) { me->restarting.erase(key); });
  }
  return !keys.empty();
}

// ---- renewing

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

void take_fencing(const lease_ptr& me, lease_fencing now) {
  me->arming_rounds = now.is_arming ? me->arming_rounds + 1 : 0;
  if (me->arming_rounds > renewals_per_lease && !me->around.is_closed())
    now.problem = "troupe-fence has not armed the watchdog; if it is of an earlier release, restart the host";
  if (std::exchange(me->fencing_problem, now.problem) != now.problem)
    now.problem.empty() ? resolve_warning(me->with, warnings::no_watchdog, "", "")
                        : raise_warning(me->with, warnings::no_watchdog, "", "", now.problem);
  me->fencing = std::move(now);
}

void end_round(const lease_ptr& me, fence::time next_at, const outcome<void>& done) {
  me->renewing = false;
  if (done) me->was_revoked = false;
  if (auto trouble = done ? "" : done.error().message;
      std::exchange(me->trouble, trouble) != trouble && !trouble.empty())
    log().warn("This member's lease was not renewed: {}", trouble);
  if (done && !me->around.is_closed()) {
    me->with.ready->note_change();
    start_those_gone_down(me);
    for (auto& go_on : std::exchange(me->want_lease, {})) go_on();
  }
  if (std::exchange(me->look_again, false) && done) return keep_lease(me);
  if (me->on_extended) me->on_extended();
  send_later(me->self, done ? std::max(next_at - fence::now(), fence::time{}) : failure_pause, lease_tick{++me->round});
}

/// Each runs after the one before it has succeeded.
void in_order(std::vector<std::function<void(const lease_then&)>> steps, const lease_then& then) {
  if (steps.empty()) return then({});
  auto first = std::move(steps.front());
  steps.erase(steps.begin());
  first([steps, then](const outcome<void>& done) { done ? in_order(steps, then) : then(done); });
}

// The fence stands before the cluster hears of a lease, and never further than the shortest lease that the cluster may
// have heard of. It moves on only after the commit, from the time before it.
void renew(const lease_ptr& me, int64_t usual_seconds) {
  auto seconds = me->on_extended && usual_seconds > 0 ? std::max(usual_seconds, restart_lease_seconds) : usual_seconds;
  auto begun = fence::now(), until = begun + usable_part(seconds);
  auto on_disk = [me](auto work) {
    return [me, work](const lease_then& then) { on_thread_of(me->threads, me->self, work, then); };
  };
  auto draw_in = [around = me->around, seconds, until] {
    auto now = around.deadline();
    return seconds > 0 && (!now || *now > until) ? around.set_deadline(until) : outcome<void>{};
  };
  auto look_at_fencing = [me, seconds = usual_seconds](const lease_then& then) {
    auto look = [&with = me->with, seconds]() -> outcome<lease_fencing> {
      return check_fencing(with.db, with.dir, seconds);
    };
    on_thread_of(me->threads, me->self, look, [me, then](const outcome<lease_fencing>& found) {
      then(found.map([&](const lease_fencing& now) { take_fencing(me, now); }));
    });
  };
  // The watchdog changes only after the cluster has stopped relying on its former setting.
  auto move_on = [me, on_disk, seconds, until](const lease_then& then) {
    on_disk([around = me->around, wanted = me->fencing.wanted, seconds, until] {
      auto moved = seconds > 0 ? around.set_deadline(until) : around.lift();
      return moved.and_then([&] { return around.want_watchdog(wanted); });
    })(then);
  };
  auto ask_cluster = [me, seconds](const lease_then& then) {
    auto plan = [me, seconds](const snapshot& records) {
      me->was_revoked = me->was_revoked || is_revoked(find_lease(records, own_member(records)));
      return renewal(records, seconds, me->fencing.unfenced_pools);
    };
    commit_planned(me->self, me->with, plan, then);
  };
  auto catch_up = [me](const lease_then& then) {
    me->was_revoked || me->around.is_closed() ? forget_taken(me, then) : then({});
  };
  auto pause = fence::time{std::max(seconds, lease_seconds_min) * 1000 / renewals_per_lease};
  me->renewing = true;
  in_order({on_disk(draw_in), std::bind_front(keep_guard, me), look_at_fencing, ask_cluster, catch_up, move_on},
           std::bind_front(end_round, me, begun + pause));
}

// The instances then end and fail over as if the member were offline, and Ceph blocklists their clients.
bool gives_up_lease(const lease_ptr& me, const snapshot& records) {
  me->pool_lost_at =
      needs_failover_for_pools(records) ? std::optional{me->pool_lost_at.value_or(fence::now())} : std::nullopt;
  return me->pool_lost_at && fence::now() - *me->pool_lost_at >= lost_pool_grace;
}

void keep_lease(const lease_ptr& me) {
  if (me->renewing) return void(me->look_again = true);
  auto records = me->with.db.read();
  if (is_clustered(records) && !me->with.cluster->now().current) return;
  auto seconds = lease_seconds(records);
  if (seconds > 0 && gives_up_lease(me, records))
    return end_round(me, {}, fail(fault::unavailable, "It has lost a storage pool that other members reach"));
  if (seconds > 0 || find_lease(records, own_member(records)) || me->around.deadline()) return renew(me, seconds);
  if (has_shared_pool(records) && start_those_gone_down(me))
    send_later(me->self, failure_pause, lease_tick{++me->round});
}

// ---- the steps of a takeover

bool is_custom_step(const saga_step& step) { return is_true(get(step.args, "custom")); }

/// Of the instance or custom volume.
std::string taken_key(const saga_step& step) {
  std::string project{get(step.args, "project")}, name{get(step.args, "name")};
  return is_custom_step(step) ? volume_place{project, std::string{get(step.args, "pool")}, name}.key()
                              : in_project(project, name);
}

outcome<void> on_shared_volumes(const services& with, const saga_step& step) {
  auto driver = await_driver(with, get(step.args, "pool"));
  if (!driver) return tl::unexpected{driver.error()};
  auto* shared = (*driver)->shared();
  if (!shared) return fail(fault::unsupported, "The instance's storage pool is not shared");
  auto holders = words_of(get(step.args, "holders")), volumes = words_of(get(step.args, "volumes"));
  auto main = volume_named(volumes.at(0));
  auto own = holder_of(with.db.read(), own_member(with.db.read()), step.args.at("pool"));
  if (step.kind == "instance.reach") {
    // The target of a live migration from here was lost before it had destroyed this member's twin.
    if (std::ranges::count(holders, own) > 0) TRY((*driver)->destroy_twin(own, holders.front(), main));
    return shared->check_takeover(holders, main);
  }
  if (auto custom = is_custom_step(step) ? own_volume(with.db.read(), taken_key(step)) : std::nullopt)
    volumes = volume_with_snapshots(with.db.read(), *custom);
  for (auto& volume : volumes)
    if (auto taken = shared->take_over(holders, volume_named(volume)); !taken) return taken;
  for (const auto& holder : holders) TRY((*driver)->destroy_twin(holder, own, main));
  return {};
}

step_done end_replacement(const snapshot& records, const saga_step& step) {
  auto args = arguments_of<mail::ReplacedStep>(step);
  auto note = replacement_note(in_project(view(args->getProject()), view(args->getName())));
  step_result result;
  if (own_instance(records, in_project(view(args->getProject()), view(args->getName()))) &&
      records.get(table::counters, note) == view(args->getBy()))
    result.more.writes.push_back(erase(table::counters, note));
  return step_done{result};
}

// A daemon that completes this after a crash may have records of long ago, and must not take what has gone back since.
// A server that has been removed from its cluster never learns that.
void perform_takeover(const lease_ptr& me, const saga_step& step, const step_promise& promise) {
  if (step.kind == "instance.replaced") return promise.deliver(end_replacement(me->with.db.read(), step));
  bool takes = step.kind == "instance.take";
  if (!is_clustered(me->with.db.read())) return promise.deliver(step_done{});
  if (takes && !me->with.cluster->now().current)
    return me->want_records.push_back([=] { perform_takeover(me, step, promise); });
  if (me->around.is_closed()) {
    if (takes) return me->want_lease.push_back([=] { perform_takeover(me, step, promise); });
    return promise.deliver(error{fault::unavailable, "This member has no lease either"});
  }
  auto key = taken_key(step);
  step_result result;
  bool is_own = is_custom_step(step) ? own_volume(me->with.db.read(), key).has_value()
                                     : own_instance(me->with.db.read(), key).has_value();
  if (takes && !is_own) return promise.deliver(step_done{result});
  if (takes) result.more.writes.push_back(erase(table::counters, takeover_note(key)));
  on_blocking_thread(
      me->self, me->with, [&with = me->with, step] { return on_shared_volumes(with, step); },
      [promise, result](const outcome<void>& done) {
        done ? promise.deliver(step_done{result}) : promise.deliver(done.error());
      });
}

} // namespace

caf::behavior lease(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  auto me = std::make_shared<lease_data>(lease_data{with, self, threads});
  self->attach_functor([me] { // they refer to the actor's state
    me->guard.reset();
    me->want_lease.clear();
    me->want_records.clear();
  });
  keep_guard(me, [me](const outcome<void>&) { keep_lease(me); });
  return handlers{
      [me](standing_changed) {
        keep_lease(me);
        for (auto& go_on : std::exchange(me->want_records, {})) go_on();
      },
      [me](const records_changed&) { keep_lease(me); },
      [me](extend_lease) -> answers<void> {
        if (!me->around.deadline() || me->with.cluster->now().leader == 0) return {};
        auto promise = promise_of(me->self);
        me->on_extended = [promise, is_answered = std::make_shared<bool>()] {
          if (!std::exchange(*is_answered, true)) promise.deliver();
        };
        send_later(me->self, extension_patience, resume{me->on_extended});
        keep_lease(me);
        return promise;
      },
      [me](lease_tick tick) {
        if (tick.round == me->round) keep_lease(me);
      },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act,
                       [me, act](const auto& promise) { perform_takeover(me, act.step(), promise); });
      },
      [](const step_undo&) -> answers<void> { return {}; },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
