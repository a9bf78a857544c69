#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/running/conditions.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/retry.hpp"
#include "actors/messaging/warnings.hpp"
#include "runtime/base/text.hpp"
#include "runtime/child.hpp"

// What follows when the processes of a guest end. A container has two: liblxc's monitor lives as long as the container
// runs, and its init process is replaced by a reboot from inside. For a VM, both are QEMU.

namespace troupe {
namespace {

using namespace std::chrono_literals;

constexpr auto start_commit_patience = 10s; // bounded, because the undo of a start waits for the exit
constexpr auto last_vm_event_patience = 250ms;
constexpr auto init_search_pause = 5s;

void warn_of_hanging(const instance& me, const std::vector<pid_t>& processes) {
  std::vector<std::string> numbers;
  numbers.reserve(processes.size());
  for (const auto pid : processes) numbers.push_back(std::to_string(pid));
  const auto list = joined(numbers, ", ");
  log().warn("Instance {}: processes {} hang in the kernel", me.id(), list);
  me.raise_warning(warnings::hanging_processes,
                   "The processes were killed, but are blocked on a device or file system of the host: " + list);
}

/// nullopt: the container ends, instead of rebooting. Blocks until liblxc has decided.
outcome<std::optional<boot_result>> find_rebooted_init(const instance_ref& container) {
  const auto found = TRY(container.driver().await_reboot(container.key()));
  if (!found) return std::nullopt;
  return boot_result{found->leader, found->monitor, found->monitor_start, open_pidfd(found->leader),
                     open_pidfd(found->monitor)};
}

outcome<std::shared_ptr<saga>> plan_ephemeral_deletion(instance& me) {
  if (const auto spec = me.spec(); spec && !spec->view()->getEphemeral())
    return fail(fault::precondition, "The instance is no longer ephemeral");
  auto plan = TRY(plan_delete(me.facts(), delete_instance{std::make_shared<header>(header{.project = me.project})}));
  TRY(me.move_guard.check_deletion(*plan, deleted_by::server));
  return plan;
}

} // namespace

void lifecycle::watch_processes(const guest_ptr& guest, boot_result& processes) {
  const auto while_current = [&](void (lifecycle::*handle)(const guest_ptr&)) {
    return me_.fibers.callback([this, handle, weak = std::weak_ptr{guest}] {
      if (const auto alive = weak.lock(); alive && alive == me_.state.guest()) (this->*handle)(alive);
    });
  };
  guest->watch(processes, while_current(&lifecycle::handle_exit), while_current(&lifecycle::handle_init_exit));
}

bool lifecycle::is_exit_expected() const { return me_.state.stop() || has_migrated(me_.status.record()); }

void lifecycle::handle_exit(const guest_ptr& guest) {
  // A guest can exit before its start is committed, and the events must keep their order.
  if (!is_exit_expected()) me_.status.await_pending_commits(start_commit_patience);
  // QEMU's last event arrives by another way, and tells a poweroff from a crash.
  if (me_.is_vm())
    me_.state.wait_until([&] { return is_exit_expected() || guest->knows_exit_reason(); }, last_vm_event_patience);
  arriving_stops_.wait_until_unused();
  if (me_.state.guest() != guest) return;

  if (is_exit_expected())
    finish_expected_exit();
  else
    finish_unexpected_exit();
}

void lifecycle::finish_expected_exit() {
  const auto stop = me_.state.stop();
  const bool was_killed = me_.state.is_killed();
  me_.status.set_gone_down(false);
  enter_stopped();

  if (stop) {
    // A restart commits only at its end, which is after the transitions of its start.
    if (stop->is_restart) me_.status.commit();
    me_.status.add_event(me_.event(*stop->requestor, was_killed ? "instance-stopped" : "instance-shutdown"));
    stop->result = me_.status.hand_to(stop->operation);
  } else {
    me_.status.add_event(me_.event("instance-stopped"));
    me_.status.commit();
  }
  if (!stop || !stop->keeps_ephemeral) delete_if_ephemeral();
}

void lifecycle::finish_unexpected_exit() {
  const bool was_fenced = fence_of(me_.services.dir).has_ended(me_.key());
  const auto guest = me_.state.guest();
  const auto cause = guest->exit_cause();
  me_.status.set_gone_down(was_fenced);
  enter_stopped(cause);
  add_exit_events(me_, cause);

  if (!was_fenced) me_.restarts.restart_if_configured();
  me_.status.commit();
  if (!was_fenced && !guest->is_kept_after_exit() && !has_unfinished_temporary_stop()) delete_if_ephemeral();
}

void lifecycle::enter_stopped(const exit_cause& cause) {
  const auto guest = me_.state.guest();
  record_exit(me_, cause);
  me_.state.enter(trigger::exited, stopped_state{});
  release_host(guest ? guest->devices : std::make_shared<guest_devices>(me_));
}

/// Runs in the background. The next start waits for it.
void lifecycle::release_host(std::shared_ptr<guest_devices> devices) {
  me_.fibers.run([this, devices = std::move(devices), cleanup = cleanups_.add_user()] {
    const auto hanging = devices->release();
    if (!hanging.empty()) warn_of_hanging(me_, hanging);
    me_.guest_api.close();
  });
}

// The deletion is refused while the cluster has no majority, or while a transfer reads the instance.
void lifecycle::delete_if_ephemeral() {
  if (const auto spec = me_.spec(); !spec || !spec->view()->getEphemeral()) return;
  while_stopped_.start([this] {
    const auto still_stopped = std::make_shared<bool>(); // a start ends this fiber, but not its place in the queue
    const auto plan = [this, token = std::weak_ptr{still_stopped}]() -> outcome<std::shared_ptr<saga>> {
      if (token.expired()) return fail(fault::precondition, "The instance was started again");
      return plan_ephemeral_deletion(me_);
    };
    // Any other refusal means that the instance is gone, or is no longer to be deleted.
    static_cast<void>(retry_when_unblocked(me_.services, {fault::unavailable, fault::busy}, std::nullopt, [&] {
      me_.move_guard.prepare_deletion();
      const awaited<outcome<operation_record>> deletion;
      me_.changes.add(plan, deletion);
      return deletion.get().map([](const operation_record&) {});
    }));
  });
}

void lifecycle::handle_init_exit(const guest_ptr& guest) {
  const auto is_still_wanted = [&] { return me_.state.guest() == guest && !me_.state.is_killed(); };
  for (; is_still_wanted(); pause_for(init_search_pause)) {
    auto found = me_.blocking([container = me_.ref()] { return find_rebooted_init(container); });
    if (me_.state.guest() != guest || (found && !*found)) return; // the monitor exits, or has exited
    if (found) return continue_after_reboot(guest, **found);
    log().error("Instance {}: cannot find its init process: {}", me_.id(), found.error().message);
  }
}

void lifecycle::continue_after_reboot(const guest_ptr& guest, boot_result& processes) {
  watch_processes(guest, processes);
  // After a restart of the daemon, the init process may turn out to be the recorded one.
  if (processes.leader == me_.status.init_pid() && !guest->is_observed()) return guest->adopt();

  guest->record_processes(processes);
  if (me_.state.is_killed()) return void(send_sigkill()); // the first one has missed it; the stop tries again later
  if (const auto stop = me_.state.stop(); stop && stop->ends_by_kill)
    repeat_stop_signal();
  else if (stop)
    give_up_stop({fault::wrong_state, "The instance rebooted instead of stopping"});
  guest->observe_reboot();
  me_.status.add_event(me_.event("instance-restarted"));
  me_.status.commit();
  guest->renew_lxcfs();
  guest->devices->restore_after_reboot();
}

} // namespace troupe
