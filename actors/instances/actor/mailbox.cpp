#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/actor/steps.hpp"
#include "actors/instances/actor/vm_events.hpp"
#include "actors/instances/guest.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_import.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/instance_trash.hpp"
#include "actors/instances/plans/instance_volume_notes.hpp"
#include "actors/instances/plans/retention.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "messages/move_guard.capnp.h"

#include <caf/event_based_actor.hpp>

// Which part of the actor handles which message.

namespace troupe {
namespace {

template <class Request>
using planner_of = outcome<std::shared_ptr<saga>> (*)(const instance_facts&, const Request&);

template <class Request>
change_queue::planner bind_planner(instance& me, planner_of<Request> plan, const Request& request) {
  return [&me, plan, request] { return plan(me.facts(), request); };
}

change_queue::receiver answering(const operation_promise& promise) {
  return [promise](const outcome<operation_record>& begun) { answer(promise, begun); };
}

/// The handler of a change that runs after those before it.
template <class Request>
auto queued(instance& me, planner_of<Request> plan) {
  return [&me, plan](const Request& request) {
    operation_promise promise = promise_of(me.actor);
    me.changes.add(bind_planner(me, plan, request), answering(promise));
    return promise;
  };
}

/// The handler of a request that `serve` answers, on a fiber.
template <class Request, class Reply>
auto on_fiber(instance& me, outcome<Reply> (*serve)(instance&, const Request&)) {
  return [&me, serve](const Request& request) {
    return me.fibers.reply_with([&me, serve, request] { return serve(me, request); });
  };
}

// ---- changes

operation_promise change_power_state(instance& me, const envelope<schema::ChangeInstanceState>& request) {
  operation_promise promise = promise_of(me.actor);
  me.fibers.run([&me, request, promise] {
    auto plan = bind_planner(me, plan_state_change, request);
    const auto fields = request.body.view();
    // A forced stop does not wait for the change that it is meant to end.
    if (fields->getForce() && view(fields->getAction()) == "stop") return answer(promise, me.changes.begin_now(plan));
    if (const auto released = me.freezer.await_copies(); !released) return promise.deliver(released.error());
    me.changes.add(std::move(plan), answering(promise));
  });
  return promise;
}

operation_promise delete_if_unchanged(instance& me, const delete_instance& request) {
  operation_promise promise = promise_of(me.actor);
  me.fibers.run([&me, request, promise] {
    me.move_guard.prepare_deletion();
    const auto plan = [&me, request]() -> outcome<std::shared_ptr<saga>> {
      auto deletion = TRY(plan_delete(me.facts(), request));
      TRY(me.move_guard.check_deletion(*deletion, deleted_by::client));
      return deletion;
    };
    me.changes.add(plan, answering(promise));
  });
  return promise;
}

operation_promise create_backup(instance& me, const envelope<schema::BackupsPost>& request) {
  const auto plan = me.changes.check_is_here().and_then([&] { return plan_backup(me.facts(), request); });
  return me.backups.start(me.actor, me.services, plan);
}

outcome<operation_record> edit_backup(instance& me, const change_backup& request) {
  TRY(me.changes.check_is_here());
  return me.changes.begin_beside(bind_planner(me, plan_backup_change, request));
}

void end_change(instance& me, const operation_ended& ended) {
  if (!me.changes.is_running(ended.id())) return;
  if (const auto guest = me.state.guest()) guest->follow_config();
  me.changes.end_running();
}

handlers change_handlers(instance& me) {
  return envelope_handlers(
      queued<envelope<schema::UpdateInstance>>(me, plan_update),
      queued<envelope<schema::RenameInstance>>(me, plan_rename),
      queued<envelope<schema::RebuildInstance>>(me, plan_rebuild),
      queued<envelope<schema::CreateInstance>>(me, plan_overwrite),
      queued<envelope<schema::SnapshotsPost>>(me, plan_snapshot), queued<change_snapshot>(me, plan_snapshot_change),
      queued<prune_snapshots>(me, plan_prune), queued<change_volume_notes>(me, plan_volume_notes),
      queued<restore_from_trash>(me, plan_restore_in_place), queued<restore_from_backup>(me, plan_restore_from_backup),
      queued<depart_instance>(me, plan_departure), on_fiber(me, edit_backup),
      [&me](const envelope<schema::ChangeInstanceState>& request) { return change_power_state(me, request); },
      [&me](const delete_instance& request) { return delete_if_unchanged(me, request); },
      [&me](const envelope<schema::BackupsPost>& request) { return create_backup(me, request); },
      [&me](const operation_ended& ended) { end_change(me, ended); });
}

// ---- steps of operations

handlers step_handlers(instance& me) {
  return envelope_handlers(
      [&me](const step_act& step) {
        return me.fibers.reply_in_turn(me.services, step, [&me, step] { return run_step(me, step); });
      },
      [&me](const step_undo& step) {
        // A clean stop can wait for ever, and its undo would wait for it.
        if (step.kind() == "instance.halt") me.lifecycle.cancel_stop(step.operation());
        return me.fibers.reply_in_turn(me.services, step, [&me, step] { return undo_step(me, step); });
      },
      [&me](const step_interrupt& step) { interrupt_step(me, step.operation(), step.kind()); });
}

// ---- access to the guest

outcome<session_reply> run_command(instance& me, const run_exec& request) {
  TRY(me.freezer.await_copies());
  if (me.state.is(instance_state::FROZEN)) return me.refuse(fault::wrong_state, "Instance is frozen");
  if (!me.state.is(instance_state::RUNNING)) return me.refuse(fault::wrong_state, "Instance is not running");
  auto session = TRY(me.inside_guest([&request, &driver = me.driver(), key = me.key(), init = me.status.init_pid()] {
    auto& plan = *request.plan;
    return request->getConsole() ? driver.console(key, plan.width, plan.height)
                                 : driver.exec(key, init, std::move(plan));
  }));
  return session_reply{std::move(session)};
}

outcome<root_reply> locate_files(instance& me, const locate_root& request) {
  return root_reply{TRY(request->getWrite() ? me.files.locate_for_writing() : me.files.locate())};
}

outcome<void> set_ready(instance& me, const guest_ready& request) {
  return me.guest_api.set_ready(request->getReady());
}

outcome<void> begin_transfer(instance& me, const move_began& move) {
  return me.move_guard.begin_transfer(*move.body.view());
}

outcome<void> end_transfer(instance& me, const move_ended& move) {
  const auto fields = move.body.view();
  me.move_guard.end_transfer(text(fields->getOperation()), fields->getSucceeded());
  return {};
}

handlers access_handlers(instance& me) {
  return envelope_handlers(on_fiber(me, run_command), on_fiber(me, locate_files), on_fiber(me, set_ready),
                           on_fiber(me, begin_transfer), on_fiber(me, end_transfer));
}

// ---- events of the host

handlers host_handlers(instance& me) {
  return envelope_handlers(
      [&me](const host_changed&) {
        if (const auto guest = me.state.guest()) guest->devices->start_hotplug();
      },
      [&me](const lxcfs_changed&) {
        if (const auto guest = me.state.guest()) guest->renew_lxcfs();
      },
      [&me](const vm_event& event) { handle_vm_event(me, text(event->getWhat()), text(event->getDetail())); });
}

} // namespace

caf::behavior instance_actor(caf::event_based_actor* self, services& services, std::string project, std::string name) {
  instance_ref identity{services, std::move(project), std::move(name)};
  if (const auto spec = identity.spec()) identity.type = spec->view()->getType();

  // The actor owns the instance until it has handled its last message.
  const auto owner = std::make_shared<std::optional<instance>>(std::in_place, self, identity);
  self->attach_functor([owner] {
    (*owner)->changes.refuse_waiting();
    owner->reset();
  });

  auto& me = **owner;
  me.lifecycle.recover();
  me.move_guard.load();
  return change_handlers(me)
      .with(step_handlers(me))
      .with(access_handlers(me))
      .with(host_handlers(me))
      .with(envelope_handlers([](const resume& continuation) { continuation.run(); }));
}

} // namespace troupe
