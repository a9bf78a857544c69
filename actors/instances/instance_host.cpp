#include "actors/instances/auto_restart.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/guest_observer.hpp"
#include "actors/instances/health_monitor.hpp"
#include "actors/instances/host/host_change.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/host/instance_volumes.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_guest.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/instances/migrated_vm.hpp"
#include "actors/instances/nic_upkeep.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "runtime/child.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr std::chrono::seconds majority_pause{2};
constexpr std::chrono::milliseconds last_event_patience{250};

void warn_of(const instance_ptr& me, const std::vector<pid_t>& hanging) {
  std::string list;
  for (auto pid : hanging) list += (list.empty() ? "" : ", ") + std::to_string(pid);
  log().warn("Instance {}: processes {} hang in the kernel", me->id(), list);
  raise_warning(me->with, warnings::hanging_processes, me->project, me->url(),
                "The processes were killed, but are blocked on a device or file system of the host: " + list);
}

// What the last life left on the host goes before the next begins: they would bear the same names.
void clear_host(const instance_ptr& me) {
  ++me->clearing;
  me->forwarding.clear(); // proxies end with the instance's init
  resolve_warning(me->with, warnings::not_applied, me->project, me->url());
  end_nic_upkeep(*me);
  detach_nics(me, possible_nics(*me));
  on_blocking_thread(
      me->self, me->with,
      [&with = me->with, &driver = me->driver(), key = me->key(), links = host_links_of(*me),
       live = std::exchange(me->live, {}), table = table_of(*me),
       volumes = std::exchange(me->volumes, {})]() -> outcome<std::vector<pid_t>> {
        remove_links(links);
        end_tpms(with, key, live.devices);
        clear_host_of(live, table);
        auto hanging = driver.sweep(key);
        fence_of(with.dir).release(key);
        check_ceph_disks(with); // a container keeps a device open that was removed from it after its boot
        return hanging;
      },
      [me](const outcome<std::vector<pid_t>>& hanging) {
        if (hanging && !hanging->empty()) warn_of(me, *hanging);
        close_guest_door(me, [me] { end_clearing(me); });
      });
}

// Waits for a majority of the cluster, and for the end of transfers, unless the instance is started again meanwhile.
void remove(const instance_ptr& me) {
  auto head = std::make_shared<header>();
  head->project = me->project;
  auto again = [me, life = me->life] {
    if (life == me->life) remove(me);
  };
  ask<operation_record>(me->self, handle_of(me->self), delete_instance{head},
                        [me, again](const outcome<operation_record>& begun) {
                          if (!begun && (begun.error().code == fault::unavailable || begun.error().code == fault::busy))
                            send_later(me->self, majority_pause, resume{again});
                        });
}

// An application can exit before its start is committed, and that commit would overwrite its end. The wait is bounded,
// because the undo of a start waits for the end.
void end_after_start(const instance_ptr& me) {
  auto end = [me, life = me->life] {
    if (!is_down(*me)) on_monitor_ended(me, life);
  };
  ask<operation_record>(me->self, me->with.find(role::operations), await_operation{me->changed_by},
                        [end](const auto&) { end(); });
  send_later(me->self, std::chrono::seconds{10}, resume{end});
}

// `unasked`: by itself.
void follow_end(const instance_ptr& me, bool unasked) {
  auto spec = me->spec();
  if (!spec) return;
  spec->read([&](schema::InstanceSpec::Reader is) {
    if (is.getEphemeral())
      remove(me);
    else if (unasked)
      restart_if_wanted(me);
  });
}

void adopt_running(const instance_ptr& me) {
  recover_life(me, false);
  observe_guest(me);
  follow_conditions(me);
}

} // namespace

void watch(const instance_ptr& me, boot_result& alive) {
  auto life = ++me->life;
  me->last_words.clear();
  me->has_panicked = false;
  auto actor = handle_of(me->self);
  if (alive.leader_pidfd && alive.leader != alive.monitor)
    me->leader_watch = std::make_unique<exit_watch>(me->with.io, std::move(alive.leader_pidfd),
                                                    [actor, life] { post(actor, leader_ended{life}); });
  if (alive.monitor_pidfd)
    me->monitor_watch = std::make_unique<exit_watch>(me->with.io, std::move(alive.monitor_pidfd),
                                                     [actor, life] { post(actor, monitor_ended{life}); });
}

std::vector<nic_link> host_links_of(const instance_data& me) {
  std::vector<nic_link> out;
  for (auto& nic : possible_nics(me)) {
    auto link = link_of(nic, table_of(me));
    bool known = std::any_of(out.begin(), out.end(),
                             [&](auto& had) { return had.host_name == link.host_name && had.mark == link.mark; });
    if (!known) out.push_back(std::move(link));
  }
  return out;
}

config_map settle_down(const instance_ptr& me, bool was_asked) {
  auto cause = end_conditions(me, was_asked);
  me->monitor_watch.reset();
  me->leader_watch.reset();
  ++me->life;
  move(me, trigger::exited);
  me->status = status_now(me);
  clear_host(me);
  return cause;
}

void end_clearing(const instance_ptr& me) {
  if (--me->clearing > 0) return;
  for (auto& go_on : std::exchange(me->when_clear, {})) go_on();
}

void on_monitor_ended(const instance_ptr& me, uint64_t life) {
  if (life != me->life) return;
  bool unasked = !me->halting.pending() && !has_migrated(me->status);
  if (std::exchange(me->start_is_open, false) && unasked) return end_after_start(me);
  bool fenced = unasked && fence_of(me->with.dir).has_ended(me->key());
  // QEMU's last event takes another way here, and tells a poweroff from a crash.
  if (unasked && !fenced && me->is_machine() && me->last_words.empty() && std::exchange(me->monitor_watch, nullptr))
    return send_later(me->self, last_event_patience, monitor_ended{life});
  set_gone_down(me, fenced);
  auto cause = settle_down(me, !unasked);
  auto action = me->halt_forced ? "instance-stopped" : "instance-shutdown";
  // A restart commits at its end, which is after the transitions of the start.
  if (std::exchange(me->halts_for_restart, false) && me->halting.pending()) record_state(me, "");
  if (unasked)
    record_exit(me, cause);
  else if (me->halting.pending())
    me->halting.deliver(step_done{result_with(me, *me->halted_by, action)});
  else
    record_unasked(me, "instance-stopped");
  me->halting = {};
  me->halt_forced = false;
  if (!fenced) follow_end(me, unasked);
}

void on_leader_ended(const instance_ptr& me, uint64_t life) {
  if (life != me->life || me->halt_forced) return;
  me->leader_watch.reset();
  // Either the monitor follows, or it boots the container anew: liblxc says which.
  using found_ptr = outcome<std::shared_ptr<boot_result>>;
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key()]() -> found_ptr {
        auto found = driver.await_reboot(key);
        if (!found) return tl::unexpected{found.error()};
        if (!*found) return std::shared_ptr<boot_result>{};
        auto alive = std::make_shared<boot_result>();
        alive->leader = (*found)->leader;
        alive->monitor = (*found)->monitor;
        alive->monitor_start = (*found)->monitor_start;
        alive->leader_pidfd = open_pidfd(alive->leader);
        alive->monitor_pidfd = open_pidfd(alive->monitor);
        return alive;
      },
      [me, life](found_ptr found) {
        if (life != me->life) return;
        if (!found) {
          log().error("Instance {}: cannot find its init process: {}", me->id(), found.error().message);
          return send_later(me->self, std::chrono::seconds{5}, leader_ended{life});
        }
        if (!*found) return;
        watch(me, **found);
        bool is_same_init = (*found)->leader == me->status.read([](auto s) { return s.getLeader(); });
        if (is_same_init && !me->observer) return adopt_running(me);
        move(me, trigger::started);
        me->status = status_now(me, found->get());
        if (me->halting.pending())
          me->halting.deliver(error{fault::wrong_state, "The instance rebooted instead of stopping"});
        me->halting = {};
        renew_conditions(me, expanded_config_of(*me));
        record_unasked(me, "instance-restarted");
        recover_life(me, true);
        renew_lxcfs(me);
      });
}

void give_up_halting(const instance_ptr& me, const error& why) {
  hold_health_restart(me);
  move(me, trigger::still_running);
  me->halting.deliver(why);
  me->halting = {};
  me->halt_forced = false;
}

// The kill was sent a while ago. The end of its monitor is what tells, here as well; or a start that fails for it.
void end_by_force(const instance_ptr& me) {
  if (me->now == instance_state::STARTING)
    return on_urgent_thread(
        me->self, me->with,
        [&driver = me->driver(), key = me->key()]() -> outcome<void> {
          static_cast<void>(driver.sweep(key));
          return {};
        },
        [](const outcome<void>&) {});
  auto it = me->status.read([](schema::InstanceStatus::Reader s) {
    return instance_found{s.getLeader(), s.getMonitor(), s.getMonitorStart()};
  });
  on_urgent_thread(
      me->self, me->with, [&driver = me->driver(), key = me->key(), it] { return driver.end_by_force(key, it); },
      [me, life = me->life](const outcome<void>& done) {
        if (!done && life == me->life && me->halting.pending()) give_up_halting(me, done.error());
      });
}

void on_halt_timeout(const instance_ptr& me, const halt_timeout& late) {
  if (late.life != me->life || !me->halting.pending() || late.forced != me->halt_forced) return;
  if (late.forced) return end_by_force(me);
  give_up_halting(me,
                  {fault::timed_out, "Failed shutting down instance, status is \"Running\": it did not stop in time"});
}

namespace {

// The commit of an interrupted start may be in the cluster's log, and arrive after its guest has been killed here.
void repeat_start_if_committed(const instance_ptr& me) {
  std::string start;
  for (auto advancing = advancing_operations(me->with.db.read()); auto& record : advancing)
    record.read([&](schema::Operation::Reader op) {
      if (view(op.getKind()) == "instance.start" && view(op.getEntity()) == "instance/" + me->id()) start = op.getId();
    });
  if (start.empty()) return;
  auto is_current = [&with = me->with] { return with.cluster->now().current; };
  when_ready(me->self, me->with, is_current, [weak = std::weak_ptr{me}, start] {
    auto alive = weak.lock();
    if (!alive || alive->now != instance_state::STOPPED) return;
    auto stored = load<schema::Operation>(alive->with.db.read(), table::operations, start);
    if (!stored || state_of(*stored) != schema::Operation::State::SUCCEEDED) return;
    set_gone_down(alive, true);
    record_unasked(alive, "instance-shutdown");
    ask<operation_record>(alive->self, handle_of(alive->self), change_to(alive->project, "start"),
                          [id = alive->id()](const outcome<operation_record>& begun) {
                            if (!begun) log().warn("Instance {} did not start again: {}", id, begun.error().message);
                          });
  });
}

} // namespace

void restore(const instance_ptr& me, const status_record& recorded) {
  me->status = recorded;
  restore_life(*me, recorded);
  auto [state, leader, monitor, started] = recorded.read([](schema::InstanceStatus::Reader s) {
    return std::tuple{s.getState(), s.getLeader(), s.getMonitor(), s.getMonitorStart()};
  });
  if (state == instance_state::ERROR && monitor == 0) { // until the undoing that failed is tried again
    me->now = instance_state::ERROR;
    return;
  }
  boot_result alive;
  alive.leader = leader;
  alive.monitor = monitor;
  alive.monitor_start = started;
  if (monitor > 0) {
    alive.monitor_pidfd = open_pidfd(monitor);
    alive.leader_pidfd = open_pidfd(leader);
  }
  me->now = state;
  if (monitor > 0 && alive.monitor_pidfd && process_start_time(monitor) == started) {
    if (has_migrated(recorded)) {
      me->halt_forced = true;
      watch(me, alive);
      return kill_migrated(me, [me](const outcome<void>& killed) {
        if (!killed) log().error("Instance {}: {}", me->id(), killed.error().message);
      });
    }
    enter(me, state == instance_state::FROZEN ? instance_state::FROZEN : instance_state::RUNNING);
    // After a reboot, another process may have the pid of the former init.
    bool may_have_rebooted = leader > 0 && leader != monitor && lxc::read_proc(leader).parent != monitor;
    watch(me, alive);
    borrow_again(me);
    me->live_is_restored = true;
    return may_have_rebooted ? on_leader_ended(me, me->life) : adopt_running(me);
  }
  if (state == instance_state::STOPPED) return;
  borrow_again(me);
  if (state != instance_state::STOPPING && fence_of(me->with.dir).has_ended(me->key())) set_gone_down(me, true);
  enter(me, instance_state::STOPPED);
  me->status = status_now(me);
  if (state != instance_state::STARTING) // else it never ran
    record_exit(me, end_conditions(me, state == instance_state::STOPPING));
  clear_host(me);
  if (state == instance_state::STARTING && is_clustered(me->with.db.read())) repeat_start_if_committed(me);
}

} // namespace troupe
