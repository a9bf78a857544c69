#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/running/conditions.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/instances/stop_grace.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/location.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "messages/instance_steps.capnp.h"
#include "runtime/child.hpp"
#include "runtime/process.hpp"

// Guests outlive the daemon and their actor. A new actor adopts the guest that the stored status names.
//
// The status of a start names its processes only from the operation's commit on. After a crash before that, it says
// Starting. The instance then becomes stopped here, and `release_host` kills what has started. The operations actor
// also rolls that start back with `undo_start`, which covers a crash before even Starting was stored.
//
// A stop that a crash has interrupted is rolled back too, but its guest has got the signal. It counts as running, and
// the undo of the step waits for its exit.
//
// A guest that has exited while no actor was watching may have gone down with the host. So an ephemeral instance is
// kept. After a boot of the host, host_power.hpp starts the instance again; otherwise boot.autorestart applies.

namespace troupe {
namespace {

/// nullopt: they have ended.
std::optional<boot_result> find_recorded_processes(const status_record& stored) {
  const auto status = stored.view();
  boot_result processes{status->getLeader(), status->getMonitor(), status->getMonitorStart()};
  if (processes.monitor <= 0) return std::nullopt;
  processes.monitor_pidfd = open_pidfd(processes.monitor);
  processes.leader_pidfd = open_pidfd(processes.leader);
  if (!processes.monitor_pidfd || process_start_time(processes.monitor) != processes.monitor_start) return std::nullopt;
  return processes;
}

// After a reboot from inside, another process may have the pid of the former init.
bool may_have_rebooted(const boot_result& processes) {
  return processes.leader > 0 && processes.leader != processes.monitor &&
         lxc::read_proc(processes.leader).parent != processes.monitor;
}

/// Empty: there is none.
std::string find_unfinished_start(const instance& me) {
  const auto operations = advancing_operations(me.services.db.read());
  for (const auto& operation : operations) {
    const auto fields = operation.view();
    if (view(fields->getKind()) == "instance.start" && view(fields->getEntity()) == "instance/" + me.id())
      return text(fields->getId());
  }
  return {};
}

// A rollback can come long after its operation, and a forced stop does not wait for its turn.
bool may_start_again(const instance& me, const std::string& operation) {
  const auto records = me.services.db.read();
  if (!own_instance(records, me.id()) || records.get(table::meta, gone_down_key)) return false;
  return std::ranges::none_of(operations_of(records, "instance/" + me.id()), [&](const std::string& other) {
    const auto later = other > operation ? load<schema::Operation>(records, table::operations, other) : std::nullopt;
    return later && view(later->view()->getKind()) == "instance.stop";
  });
}

bool is_temporary_stop(const saga_step& step) {
  if (step.kind != "instance.halt") return false;
  const auto arguments = arguments_of<mail::HaltStep>(step);
  return view(arguments->getAction()) != "stop" || is_true(view(arguments->getKeepsEphemeral()));
}

} // namespace

// The journal knows of such a stop also if a crash came before the state Stopping was stored.
bool lifecycle::has_unfinished_temporary_stop() const {
  const auto records = me_.services.db.read();
  return std::ranges::any_of(keys_of(records, table::journal), [&](const std::string& id) {
    const auto operation = load<schema::Operation>(records, table::operations, id);
    return operation && view(operation->view()->getEntity()) == "instance/" + me_.id() &&
           std::ranges::any_of(steps_of(*operation, false), is_temporary_stop);
  });
}

void lifecycle::recover() {
  const auto stored = me_.stored_status();
  if (!stored) return;
  me_.status.load(*stored);
  const auto status = stored->view();
  const auto recorded = status->getState();
  if (recorded == instance_state::ERROR && status->getMonitor() == 0)
    return me_.state.recover(recorded, error_state{nullptr, text(status->getReason())});

  auto processes = find_recorded_processes(*stored);
  if (!processes && recorded == instance_state::STOPPED) return;
  auto devices = std::make_shared<guest_devices>(me_);
  devices->load(*stored);
  if (processes)
    adopt_guest(*stored, std::move(*processes), std::move(devices));
  else
    recover_exited_guest(recorded, std::move(devices));
}

void lifecycle::adopt_guest(const status_record& stored, boot_result processes,
                            std::shared_ptr<guest_devices> devices) {
  const auto recorded = stored.view()->getState();
  const auto guest = std::make_shared<running_guest>(me_, std::move(devices));
  if (has_migrated(stored)) {
    me_.state.recover(recorded, stopping_state{guest, nullptr, true});
    watch_processes(guest, processes);
    return me_.fibers.run([this] {
      if (const auto killed = send_sigkill(); !killed) log().error("Instance {}: {}", me_.id(), killed.error().message);
    });
  }

  const auto phase = recorded == instance_state::FROZEN ? instance_state::FROZEN : instance_state::RUNNING;
  me_.state.recover(recorded, running_state{guest, phase});
  if (recorded == instance_state::STOPPING) guest->note_abandoned_stop(true);
  const bool needs_init_search = may_have_rebooted(processes);
  if (needs_init_search) processes.leader_pidfd.reset();
  watch_processes(guest, processes);
  guest->devices->start_reacquiring_volumes();
  if (needs_init_search)
    me_.fibers.run([this, guest] { handle_init_exit(guest); });
  else
    guest->adopt();
}

void lifecycle::recover_exited_guest(instance_state recorded, std::shared_ptr<guest_devices> devices) {
  const bool was_stopping = recorded == instance_state::STOPPING, was_starting = recorded == instance_state::STARTING;
  devices->start_reacquiring_volumes(); // a driver releases only the volumes that were acquired
  const bool was_fenced = !was_stopping && fence_of(me_.services.dir).has_ended(me_.key());
  const bool is_same_boot = view(me_.status.view()->getBootId()) == boot_id();
  if (was_fenced) me_.status.set_gone_down(true);
  me_.state.recover(recorded, stopped_state{});

  if (!was_starting) {
    const auto cause = was_stopping ? exit_cause{} : unobserved_exit_cause(me_);
    record_exit(me_, cause);
    add_exit_events(me_, cause);
    if (is_same_boot && !was_stopping && !was_fenced) me_.restarts.restart_if_configured();
    me_.status.commit();
  }
  release_host(std::move(devices));
  if (was_starting && is_clustered(me_.services.db.read())) me_.fibers.run([this] { repeat_start_if_committed(); });
}

// The commit of an interrupted start may be in the cluster's log, and arrive after its guest has been killed here.
void lifecycle::repeat_start_if_committed() {
  const auto start = find_unfinished_start(me_);
  if (start.empty()) return;
  me_.services.ready->wait_until([this] { return me_.services.cluster->now().current; });
  const auto stored = load<schema::Operation>(me_.services.db.read(), table::operations, start);
  const bool has_succeeded = stored && state_of(*stored) == schema::Operation::State::SUCCEEDED;
  if (!has_succeeded || !me_.state.is(instance_state::STOPPED)) return;

  me_.status.set_gone_down(true);
  me_.status.add_event(me_.event("instance-shutdown"));
  me_.status.commit();
  if (const auto started = me_.change_state(change_to(me_.project, "start")); !started)
    log().warn("Instance {} did not start again: {}", me_.id(), started.error().message);
}

void lifecycle::await_interrupted_stop() {
  constexpr std::chrono::nanoseconds longest_wait = std::chrono::minutes{5}; // changes of the instance wait meanwhile
  const std::weak_ptr guest = me_.state.guest();
  if (guest.expired() || !guest.lock()->is_kept_after_exit()) return;
  const auto grace = std::min(grace_period(me_.expanded_config()).value_or(longest_wait), longest_wait);
  me_.state.wait_until([&] { return !me_.state.guest() || me_.state.guest() != guest.lock(); }, grace);
}

// It starts within the undo, so that another crash repeats it.
void lifecycle::start_after_rollback(const std::string& operation) {
  if (!me_.state.is(instance_state::STOPPED) || !may_start_again(me_, operation) || !me_.move_guard.before_start())
    return;
  const auto requestor = std::make_shared<header>(header{.project = me_.project});
  const auto started =
      start({operation, requestor}).and_then([this](const step_result& result) { return me_.commit(result.more); });
  if (started) return;
  log().warn("Instance {} did not start again after a rollback: {}", me_.id(), started.error().message);
  static_cast<void>(undo_start(operation, start_kind::start)); // its failure is the state Error
}

void lifecycle::enter_error(const error& cause) {
  // A start that is under way finds out by itself what runs.
  if (me_.state.is(instance_state::ERROR) || me_.state.is(instance_state::STARTING)) return;
  me_.state.enter(trigger::undo_failed, error_state{me_.state.guest(), cause.message});
  me_.status.commit();
}

} // namespace troupe
