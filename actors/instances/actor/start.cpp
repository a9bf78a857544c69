#include "actors/config/application.hpp"
#include "actors/devices/hardware.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/actor/record_updates.hpp"
#include "actors/instances/host/launch.hpp"
#include "actors/instances/running/network_ports.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/instances/stop_grace.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/projects/device_conflicts.hpp"
#include "actors/records/event_cause.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_shares.hpp"

// A start. The operation that runs it is in the journal, so a crash at any line is followed by `undo_start`, or by
// another start if the operation had committed (`start_kind::after_commit`, and recovery.cpp).
// Exits are handled only from `finish_start` on, so the start of a guest that exits at once can succeed. exit.cpp then
// records that exit after the start's commit.

namespace troupe {
namespace {

/// Returns the NICs that the instance will have.
outcome<std::vector<nic_facts>> check_can_run(const instance& me, const spec_record& spec) {
  const auto records = me.services.db.read();
  const auto effective = expand(records, *spec.view());
  TRY(check_not_suspended(records, me.project));
  TRY(check_beside_running(records, me.id(), effective));
  return nics_of(with_ports(records, effective));
}

bool is_temporary_failure(const error& cause) {
  return cause.code == fault::unavailable || cause.code == fault::busy || cause.code == fault::precondition;
}

// The event is committed apart from the failed operation, and names that operation and its parents itself.
message<schema::Event> start_failed_event(const instance& me, const start_request& request, const error& cause) {
  const auto& requestor = *request.requestor;
  auto ancestors = ancestors_of_parent(me.services.db.read(), requestor);
  if (!requestor.parent.empty()) ancestors.insert(ancestors.begin(), requestor.parent);
  return changed(me.event(requestor, "instance-start-failed", {{"error", cause.message}}),
                 [&](schema::Event::Builder event) {
                   event.setOperation(request.operation);
                   if (!ancestors.empty()) fill(event.initAncestors(count(ancestors)), ancestors);
                 });
}

// The record may have changed during the start, and lxcfs may have been restarted. A VM's agent may have started
// before the VM counted as running.
void catch_up_after_start(instance& me, running_guest& guest) {
  me.resolve_warning(warnings::autostart_failed);
  guest.renew_lxcfs();
  if (me.is_vm()) guest.devices->start_disk_refresh();
  follow_record(me);
}

} // namespace

outcome<step_result> lifecycle::start(const start_request& request) {
  const bool is_arrival = request.kind == start_kind::arrival;
  if (is_arrival) me_.type = schema::InstanceType::VIRTUAL_MACHINE;
  if (request.kind == start_kind::after_commit) {
    // The step may be repeated after a crash. Another member may have taken the instance over since.
    if (!own_instance(me_.services.db.read(), me_.id())) return step_result{};
    if (me_.state.is(instance_state::RUNNING)) return me_.status.hand_to(request.operation);
  }

  cleanups_.wait_until_unused();
  if (!is_arrival) TRY(check_not_elsewhere(me_.services.db.read(), me_.id()));
  if (!is_arrival && !me_.spec()) return me_.refuse(fault::not_found, "Instance not found");
  if (me_.state.guest()) return me_.refuse(fault::wrong_state, words_of(me_.state.now()).refusal);
  TRY(me_.state.check_allows(trigger::start));

  me_.state.enter(trigger::start, starting_state{});
  me_.state.changed_by_ = request.operation;
  me_.restarts.note_start();
  while_stopped_.abandon();

  auto devices = std::make_shared<guest_devices>(me_);
  auto launched = launch(request, *devices);
  check_invariant(me_.state.is(instance_state::STARTING), "only its own start ends the state Starting");
  if (launched) return finish_start(request, *launched, std::move(devices));
  fail_start(request, launched.error());
  return tl::unexpected{launched.error()};
}

/// Returns the record, with the addresses that the networks have allocated. DHCP must know the NICs before the guest's
/// first packet.
outcome<spec_record> lifecycle::prepare_spec(const start_request& request) {
  auto spec = request.arriving_spec ? *request.arriving_spec : TRY(complete_record_for_start(me_));
  const auto nics = TRY(check_can_run(me_, spec));
  auto config = TRY(attach_nics(me_, nics));
  if (config.empty()) return spec;
  config.merge(to_map(spec.view()->getConfig()));
  return with_config(spec, config);
}

outcome<launched_guest> lifecycle::launch(const start_request& request, guest_devices& devices) {
  const auto spec = TRY(prepare_spec(request));
  const auto root = TRY(me_.mount_root(text(spec.view()->getPool())));
  const launch_options what{.spec = spec,
                            .root = root,
                            .guest_api_directory = me_.guest_api.open_if_enabled(spec),
                            .from_state = request.from_state,
                            .is_arriving = request.kind == start_kind::arrival,
                            .helper_ended = devices.helper_restarter()};

  auto guest = TRY(me_.blocking([&, self = me_.ref()]() -> outcome<launched_guest> {
    // Such a start may have launched the guest just before a crash.
    if (request.kind == start_kind::after_commit)
      TRY(kill_unrecorded_guest(self, self.stored_status().value_or(status_record{})));
    return launch_guest(self, what);
  }));
  if (guest.setup) return guest;

  const auto cause = guest.setup.error();
  end_unfinished_guest(guest);
  return tl::unexpected{cause};
}

// The init of a system container is already running its services, so it gets the time to stop them. An application has
// not been executed yet, and a VM is still in its firmware.
void lifecycle::end_unfinished_guest(launched_guest& guest) {
  if (!me_.is_vm() && !is_application(guest.config)) {
    bool has_exited = false;
    actor_fibers watching{me_.actor};
    const exit_watch exit{me_.services.io, unique_fd{::dup(guest.process.monitor_pidfd.get())}, watching.callback([&] {
                            has_exited = true;
                            me_.state.notify();
                          })};
    static_cast<void>(shut_down(guest.process.leader, guest.config, grace_period(guest.config),
                                [&] { return has_exited || me_.state.has_waiting_forced_stop(); }));
  }
  const auto discarded = me_.blocking([&guest, self = me_.ref()]() -> outcome<void> {
    discard_guest(self, guest);
    return {};
  });
  if (!discarded)
    log().error("Instance {} was not killed after its failed start: {}", me_.id(), discarded.error().message);
}

step_result lifecycle::finish_start(const start_request& request, launched_guest& launched,
                                    std::shared_ptr<guest_devices> devices) {
  const bool is_arrival = request.kind == start_kind::arrival;
  const auto guest = std::make_shared<running_guest>(me_, std::move(devices));
  me_.state.enter(trigger::started, running_state{guest});
  if (is_arrival) me_.state.enter(trigger::frozen, running_state{guest, instance_state::FROZEN});

  me_.restarts.note_successful_start();
  guest->record_processes(launched.process);
  guest->devices->take_over(launched);
  guest->observe_start(launched.config, is_arrival || request.from_state);
  watch_processes(guest, launched.process);

  const auto* action = request.kind == start_kind::restart ? "instance-restarted" : "instance-started";
  me_.status.add_event(me_.event(*request.requestor, action));
  auto result = me_.status.hand_to(request.operation);
  if (is_arrival) return result;

  add_record_after_start(me_, launched, result.more);
  if (request.kind == start_kind::start) add_report_for_failover(me_, result.more);
  me_.fibers.start([this, guest] {
    if (me_.state.guest() == guest) catch_up_after_start(me_, *guest);
  });
  return result;
}

void lifecycle::fail_start(const start_request& request, const error& cause) {
  const bool is_due_to_stop = me_.state.has_waiting_forced_stop();
  me_.state.enter(trigger::failed, stopped_state{});

  // With this error, the driver has found a guest that runs already and still uses its NICs.
  if (cause.code != fault::wrong_state) detach_nics(me_, possible_nics(me_));
  if (!request.from_state || cause.code == fault::not_found) forget_saved_state(me_);
  if (!is_temporary_failure(cause)) me_.status.set_gone_down(false);
  if (!is_due_to_stop) {
    me_.status.edit([&](schema::InstanceStatus::Builder status) { status.setStartError(cause.message); });
    if (request.kind != start_kind::arrival) me_.status.add_event(start_failed_event(me_, request, cause));
    me_.restarts.note_failed_start();
  }
  me_.guest_api.close();
}

outcome<void> lifecycle::undo_start(const std::string& operation, start_kind kind) {
  // A start that was refused is undone too. The state then belongs to another operation, and must stay.
  if (!me_.state.may_be_changed_by(operation)) return {};
  // An arriving VM has no committed start, whatever its stored status says.
  const bool is_arrival = kind == start_kind::arrival;
  if (is_arrival) me_.type = schema::InstanceType::VIRTUAL_MACHINE;

  const auto cleanup = cleanups_.add_user();
  const auto left = me_.blocking([is_arrival, self = me_.ref()] {
    const auto recorded = is_arrival ? std::nullopt : self.stored_status();
    auto result = kill_unrecorded_guest(self, recorded.value_or(status_record{}));
    if (result != left_running::nothing) return result;
    release_hardware_of(self.firewall_table());
    take_back_interfaces();
    return result;
  });
  if (!left) {
    enter_error(left.error());
    return tl::unexpected{left.error()};
  }
  if (*left == left_running::recorded_guest) return {};
  if (me_.state.is(instance_state::STOPPED) || !me_.state.may_be_changed_by(operation)) return {};

  const auto stored = me_.stored_status();
  me_.status.set_gone_down(stored && has_gone_down(*stored));
  const auto stop = me_.state.stop();
  enter_stopped();
  if (stop) stop->result = me_.status.hand_to(stop->operation);
  return {};
}

} // namespace troupe
