#include "actors/instances/actor/steps.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/actor/pool_switch.hpp"
#include "actors/instances/actor/record_updates.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/adapt_arguments.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "messages/config_key.hpp"
#include "messages/instance_steps.capnp.h"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"

// The steps of operations that an instance runs, each with its undo.

namespace troupe {
namespace {

struct step_call {
  std::string operation;
  std::shared_ptr<const header> head;
  saga_step step;
  bool is_recovered = false; // of an undo: a crash has interrupted the operation
};
using step_outcome = outcome<step_result>;

bool is_set(capnp::Text::Reader flag) { return is_true(view(flag)); }

step_outcome without_commit(const outcome<void>& done) {
  return done.map([] { return step_result{}; });
}

outcome<void> nothing_to_undo(instance&, const step_call&) { return {}; }

// ---- instance.boot

start_kind start_kind_in(mail::BootStep::Reader arguments) {
  const auto action = view(arguments.getAction());
  if (action == "restart") return start_kind::restart;
  if (action == "restore") return start_kind::after_commit;
  return action == "arrive" ? start_kind::arrival : start_kind::start;
}

step_outcome run_boot(instance& me, const step_call& call) {
  const auto arguments = arguments_of<mail::BootStep>(call.step);
  start_request request{call.operation, call.head, start_kind_in(*arguments), is_set(arguments->getState())};
  if (request.kind == start_kind::arrival)
    request.arriving_spec = spec_record::from_bytes(from_hex(view(arguments->getSpec())).value());
  TRY(me.move_guard.before_start());
  return me.lifecycle.start(request);
}

outcome<void> undo_boot(instance& me, const step_call& call) {
  return me.lifecycle.undo_start(call.operation, start_kind_in(*arguments_of<mail::BootStep>(call.step)));
}

// ---- instance.halt

step_outcome run_halt(instance& me, const step_call& call) {
  const auto arguments = arguments_of<mail::HaltStep>(call.step);
  const auto action = view(arguments->getAction());
  if (action == "abandon") return without_commit(me.lifecycle.abandon_migrated_vm());

  const stop_options options{.force = is_set(arguments->getForce()),
                             .timeout_s = parse_number<int64_t>(view(arguments->getTimeout())).value_or(-1),
                             .kill_on_timeout = is_set(arguments->getKillOnTimeout()),
                             .keeps_ephemeral = is_set(arguments->getKeepsEphemeral())};
  if (!options.force) TRY(me.move_guard.before_shutdown());
  if (!options.force && me.freezer.is_held_for_copy()) // the signal would let it write during the copy
    return me.refuse(fault::busy, "The instance is paused while its disk is copied");
  // The thread that sends the instance may ask when its departure has failed, and then nobody would start it again.
  const bool has_departure = me.services.db.read().get(table::counters, departure_mark(me.id())).has_value();
  if (is_set(arguments->getDeparts()) && !has_departure && !me.state.is_down())
    return me.refuse(fault::cancelled, "The move of the instance has ended");
  const bool is_restart = action == "restart";
  return me.lifecycle.stop({call.operation, call.head, is_restart, is_restart || options.keeps_ephemeral}, options);
}

// A restart that fails by itself has reported why its guest is down, or has not stopped in time.
outcome<void> undo_halt(instance& me, const step_call& call) {
  const auto arguments = arguments_of<mail::HaltStep>(call.step);
  const auto action = view(arguments->getAction());
  const bool starts_again = action == "restore" || (action == "restart" && call.is_recovered);
  // The rollback of an update, an apply or a move starts what it finds stopped.
  const bool has_resumed_job = call.is_recovered && is_set(arguments->getKillOnTimeout());
  if (starts_again || has_resumed_job) me.lifecycle.await_interrupted_stop();
  me.lifecycle.undo_stop();
  if (starts_again) me.lifecycle.start_after_rollback(call.operation);
  return {};
}

// ---- pauses

step_outcome run_freeze(instance& me, const step_call& call) { return me.freezer.freeze(call.operation, *call.head); }

outcome<void> undo_freeze(instance& me, const step_call& call) {
  return me.freezer.undo(call.operation, instance_state::RUNNING);
}

step_outcome run_thaw(instance& me, const step_call& call) {
  TRY(me.move_guard.before_thaw());
  return me.freezer.thaw(call.operation, *call.head);
}

outcome<void> undo_thaw(instance& me, const step_call& call) {
  return me.freezer.undo(call.operation, instance_state::FROZEN);
}

step_outcome run_save(instance& me, const step_call& call) { return me.freezer.save_vm(call.operation); }
outcome<void> undo_save(instance& me, const step_call&) { return me.freezer.resume_vm(); }

step_outcome run_wake(instance& me, const step_call& call) {
  return me.freezer.wake_vm(call.operation, is_set(arguments_of<mail::WakeStep>(call.step)->getArrived()));
}

bool pauses_guest(const step_call& call) { return is_set(arguments_of<mail::HoldStep>(call.step)->getStill()); }

step_outcome run_hold(instance& me, const step_call& call) {
  return without_commit(me.freezer.hold(call.operation, pauses_guest(call)));
}

outcome<void> release_hold(instance& me, const step_call& call) {
  return me.freezer.release(call.operation, pauses_guest(call));
}

step_outcome run_release(instance& me, const step_call& call) { return without_commit(release_hold(me, call)); }

// ---- devices

step_outcome run_adapt(instance& me, const step_call& call) {
  if (const auto guest = me.state.guest()) TRY(guest->devices->change(from_arguments(call.step.args), call.operation));
  me.resolve_warning(warnings::not_applied);
  return me.status.hand_to(call.operation);
}

// An undo that has failed is repeated later, and other devices may have been changed since.
expansion attempted_in(const saga_step& adapt, const expansion& former) {
  auto attempted = from_arguments(adapt.args);
  const auto changed = changed_devices(adapt.args);
  if (!changed) return attempted;
  std::erase_if(attempted.devices, [&](const auto& device) { return !changed->contains(device.first); });
  for (const auto& device : former.devices)
    if (!changed->contains(device.first)) attempted.devices.insert(device);
  return attempted;
}

// The stored status has the devices from before the change, of which any part may have been made.
outcome<void> undo_adapt(instance& me, const step_call& call) {
  const auto guest = me.state.guest();
  if (!guest) return {};
  const auto status = me.stored_status().value_or(me.status.record()).view();
  const expansion former{to_map(status->getConfig()), to_map(status->getDevices())};
  return guest->devices->roll_back(former, attempted_in(call.step, former));
}

step_outcome run_follow(instance& me, const step_call& call) {
  if (!is_set(arguments_of<mail::FollowStep>(call.step)->getDisks()))
    follow_record(me);
  else if (const auto guest = me.state.guest())
    guest->devices->refresh_disks();
  return step_result{};
}

// ---- moves

step_outcome run_close(instance& me, const step_call&) { return without_commit(me.files.close()); }

outcome<void> undo_close(instance& me, const step_call&) {
  me.files.reopen();
  return {};
}

step_outcome run_mirror(instance& me, const step_call& call) {
  return without_commit(mirror_to_pool(me, call.operation, call.step));
}

outcome<void> undo_mirror(instance& me, const step_call& call) { return discard_mirror(me, call.step); }
step_outcome run_switch(instance& me, const step_call& call) { return switch_to_pool(me, call.operation, call.step); }

struct instance_step {
  std::string_view kind;
  step_outcome (*run)(instance&, const step_call&);
  outcome<void> (*undo)(instance&, const step_call&) = nothing_to_undo;
};

constexpr instance_step instance_steps[] = {
    {"instance.boot", run_boot, undo_boot},
    {"instance.halt", run_halt, undo_halt},
    {"instance.freeze", run_freeze, undo_freeze},
    {"instance.thaw", run_thaw, undo_thaw},
    {"instance.save", run_save, undo_save},
    {"instance.wake", run_wake},
    {"instance.hold", run_hold, release_hold},
    {"instance.release", run_release},
    {"instance.adapt", run_adapt, undo_adapt},
    {"instance.follow", run_follow},
    {"instance.close", run_close, undo_close},
    {"instance.mirror", run_mirror, undo_mirror},
    {"instance.switch", run_switch},
};

outcome<const instance_step*> find_instance_step(const std::string& kind) {
  const auto* found = std::ranges::find(instance_steps, kind, &instance_step::kind);
  if (found == std::end(instance_steps)) return fail(fault::internal, "Unknown instance step: " + kind);
  return found;
}

} // namespace

outcome<step_done> run_step(instance& me, const step_act& step) {
  log().debug("Instance {} runs the step {} of operation {}", me.id(), step.kind(), step.operation());
  const auto* handler = TRY(find_instance_step(step.kind()));
  return step_done{TRY(handler->run(me, {step.operation(), step.head, step.step()}))};
}

outcome<void> undo_step(instance& me, const step_undo& step) {
  log().debug("Instance {} undoes the step {} of operation {}", me.id(), step.kind(), step.operation());
  const auto* handler = TRY(find_instance_step(step.kind()));
  return handler->undo(me, {step.operation(), step.head, step.step(), step->getRecovered()});
}

void interrupt_step(instance& me, const std::string& operation, const std::string& kind) {
  if (kind == "instance.halt") me.lifecycle.cancel_stop(operation);
  if (kind == "instance.mirror") me.fibers.run([&me] { interrupt_mirror(me); });
}

} // namespace troupe
