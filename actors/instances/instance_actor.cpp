#include "actors/config/application.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/guest.hpp"
#include "actors/instances/inside.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_files.hpp"
#include "actors/instances/instance_guest.hpp"
#include "actors/instances/instance_undo.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/instance_import.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/instance_trash.hpp"
#include "actors/instances/plans/instance_volume_notes.hpp"
#include "actors/instances/plans/retention.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/config_key.hpp"
#include "messages/move_guard.capnp.h"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>
#include <capnp/any.h>

namespace troupe {
namespace {

constexpr size_t queue_max = 64;

using planner = std::function<outcome<std::shared_ptr<saga>>()>;

void serve_next(const instance_ptr& me) {
  if (me->busy || me->queue.empty()) return;
  auto next = std::move(me->queue.front());
  me->queue.pop_front();
  next();
}

void give_back_claim(const instance_ptr& me) {
  if (auto whose = std::exchange(me->claimed, {}); !whose.empty())
    send(me->self, me->with.find(role::instances), release_use{whose});
}

void refuse(const instance_ptr& me, const operation_promise& promise, const error& why, bool exclusive) {
  promise.deliver(why);
  if (!exclusive) return;
  give_back_claim(me);
  me->busy = false;
  serve_next(me);
}

void submit(const instance_ptr& me, const std::shared_ptr<saga>& work, const operation_promise& promise,
            bool exclusive) {
  auto begun = [me, promise, exclusive](const outcome<operation_record>& record) {
    if (!record) return refuse(me, promise, record.error(), exclusive);
    if (exclusive) me->busy_with = id_of(*record);
    promise.deliver(*record);
  };
  ask<operation_record>(me->self, me->with.find(role::operations), begin_saga{work}, begun);
}

bool may_remove_nics(const instance_data& me, const saga& plan) {
  auto written = std::ranges::find(plan.commit.writes, table::instances, &write::where);
  auto stored = me.spec();
  if (!stored || written == plan.commit.writes.end() || !written->value || !is_down(me)) return true;
  return stored->read([&](auto before) {
    return spec_record::from_bytes(*written->value).read([&](auto after) {
      using any = capnp::AnyList::Reader;
      return any{before.getDevices()} != any{after.getDevices()} ||
             any{before.getProfiles()} != any{after.getProfiles()};
    });
  });
}

// Tells the networks of the NICs that the next change removes, also of a stopped instance, when that change has ended.
void release_removed_nics_later(const instance_ptr& me) {
  auto before = possible_nics(*me);
  if (before.empty()) return;
  me->queue.emplace_front([me, before]() mutable {
    std::erase_if(before, [now = possible_nics(*me)](const nic_facts& nic) {
      return std::ranges::any_of(now, [&](auto& it) { return it.device == nic.device && it.network == nic.network; });
    });
    if (me->spec()) detach_nics(me, before);
    serve_next(me);
  });
}

void begin(const instance_ptr& me, const planner& plan, const operation_promise& promise, bool exclusive) {
  auto work = plan();
  if (auto kept = work ? keep_in_trash(me->with, **work) : outcome<void>{}; !kept) work = tl::unexpected{kept.error()};
  if (!work) {
    promise.deliver(work.error());
    return serve_next(me);
  }
  if (exclusive) me->busy = true;
  if (exclusive && has_word("instance.update instance.restore instance.refresh", (*work)->kind) &&
      may_remove_nics(*me, **work))
    release_removed_nics_later(me);
  if (!(*work)->claim) return submit(me, *work, promise, exclusive);
  auto whose = (*work)->claimant.empty() ? me->id() : (*work)->claimant;
  auto granted = [me, work = *work, promise, exclusive, whose](const outcome<void>& yes) {
    if (!yes) return refuse(me, promise, yes.error(), exclusive);
    me->claimed = whose;
    submit(me, work, promise, exclusive);
  };
  ask<void>(me->self, me->with.find(role::instances), claim_use{whose, me->id(), *(*work)->claim}, granted);
}

// A deletion or rename would miss the volumes that the former member still holds. An arrival that has failed to take
// them is retried by the OPERATIONS actor before the change.
outcome<void> check_has_arrived(const snapshot& records, const std::string& key) {
  if (!records.get(table::counters, takeover_note(key))) return {};
  auto takes = [](const saga_step& step) { return step.kind == "instance.take"; };
  for (auto& record : advancing_operations(records))
    if (record.read([&](auto op) { return view(op.getEntity()) == "instance/" + key && !is_over(op.getState()); }) &&
        std::ranges::any_of(steps_of(record, true), takes))
      return fail(fault::busy, "The instance is still arriving on this cluster member; try again");
  return {};
}

// It may have gone to another member while the request waited.
planner while_here(const instance_ptr& me, const planner& plan) {
  return [me, plan] {
    auto here = check_not_elsewhere(me->with.db.read(), me->id());
    if (here) here = check_has_arrived(me->with.db.read(), me->id());
    return here.and_then(plan);
  };
}

// Beside whatever else is changed: nothing of the instance itself is.
operation_promise aside(const instance_ptr& me, const planner& plan) {
  operation_promise promise = promise_of(me->self);
  begin(me, while_here(me, plan), promise, false);
  return promise;
}

void queue_change(const instance_ptr& me, const planner& plan, const operation_promise& promise) {
  if (!me->busy) return begin(me, while_here(me, plan), promise, true);
  if (me->queue.size() >= queue_max)
    return promise.deliver(error{fault::busy, "Too many changes of this instance are waiting; try again"});
  me->queue.push_back([me, plan, promise] {
    if (me->spec()) return begin(me, while_here(me, plan), promise, true);
    promise.deliver(error{fault::not_found, "Instance not found"}); // it has gone, or has another name
    serve_next(me);
  });
}

// One change after the other. A forced stop does not wait behind what it is there to end.
operation_promise change(const instance_ptr& me, const planner& plan, bool urgent = false) {
  operation_promise promise = promise_of(me->self);
  urgent ? begin(me, plan, promise, !me->busy) : queue_change(me, plan, promise);
  return promise;
}

bool is_forced_stop(const envelope<schema::ChangeInstanceState>& request) {
  return request.body.read(
      [](schema::ChangeInstanceState::Reader put) { return put.getForce() && view(put.getAction()) == "stop"; });
}

// A container that is frozen for a copy counts as running, so its requests wait instead of being refused.
template <class Request, class Serve, class Promise = reply_promise<typename Request::reply_type>>
Promise after_copies(const instance_ptr& me, const Request& request, Serve serve) {
  if (me->is_machine() || (me->still_for.empty() && !me->freezer_changes) || is_down(*me)) return serve();
  Promise promise = promise_of(me->self);
  if (me->when_released.size() >= queue_max)
    promise.deliver(error{fault::busy, "The instance is being copied, and too many requests wait for it; try again"});
  else
    me->when_released.emplace_back(
        [me, request, promise] { ask_for(promise, me->self, handle_of(me->self), request); });
  return promise;
}

reply_promise<session_reply> exec(const instance_ptr& me, const run_exec& request) {
  reply_promise<session_reply> promise = promise_of(me->self);
  if (me->now != instance_state::RUNNING) {
    promise.deliver(
        {fault::wrong_state, me->now == instance_state::FROZEN ? "Instance is frozen" : "Instance is not running"});
    return promise;
  }
  using result = outcome<session_reply>;
  inside_instance(
      me->self, me->with, me->key(),
      [&driver = me->driver(), key = me->key(), leader = me->status.read([](auto s) { return s.getLeader(); }),
       plan = request.plan, console = request->getConsole()]() -> result {
        auto session =
            console ? driver.console(key, plan->width, plan->height) : driver.exec(key, leader, std::move(*plan));
        if (!session) return tl::unexpected{session.error()};
        return session_reply{std::move(*session)};
      },
      [promise](const result& session) mutable { answer(promise, session); });
  return promise;
}

// After a refresh, lxc gives the copy the devices of its request. The new snapshots have those of the original.
outcome<std::shared_ptr<saga>> plan_guarded_refresh(const instance_data& me,
                                                    const envelope<schema::CreateInstance>& request) {
  auto plan = TRY(plan_refresh(me, request));
  const auto records = me.with.db.read();
  return request.body.read([&](schema::CreateInstance::Reader post) -> outcome<std::shared_ptr<saga>> {
    const auto from = TRY(find_original(records, *request.head, post.getSource()));
    const auto project = post.getSource().getProject().size() > 0 ? text(post.getSource().getProject()) : me.project;
    const auto settings = expand(records, project, from.profiles, from.config, from.devices);
    for (const auto& [name, disk] : to_map(post.getDevices()))
      if (is_application(settings.config) && writes_to_data_of(records, settings, me.project, disk))
        return fail(fault::in_use, "The copy would write to the original's data on the disk \"" + name +
                                       "\"; give it another source, or use --device " + name + ",readonly=true");
    guard_original_data(*plan, records, settings);
    return plan;
  });
}

// A copy or a transfer that refreshes what is there.
outcome<std::shared_ptr<saga>> plan_again(const instance_data& me, const envelope<schema::CreateInstance>& request) {
  bool comes = request.body.read([](auto post) { return view(post.getSource().getType()) == "migration"; });
  return comes ? plan_receive_again(me, request) : plan_guarded_refresh(me, request);
}

outcome<std::shared_ptr<saga>> plan_guarded_delete(const instance_ptr& me, const delete_instance& request,
                                                   bool follows_stop) {
  if (auto spec = me->spec(); follows_stop && spec && !spec->read([](auto s) { return s.getEphemeral(); }))
    return fail(fault::precondition, "The instance is no longer ephemeral");
  auto plan = plan_delete(*me, request);
  return plan ? guard_deletion(me, **plan, follows_stop).and_then([&] { return plan; }) : plan;
}

// The actor sends this request to itself only when an ephemeral instance has stopped.
operation_promise delete_unless_guarded(const instance_ptr& me, const delete_instance& request) {
  bool follows_stop = me->self->current_sender() == me->self->ctrl(); // a promise takes the sender away
  operation_promise promise = promise_of(me->self);
  planner plan = [me, request, follows_stop] { return plan_guarded_delete(me, request, follows_stop); };
  before_deletion(me, [me, plan, promise] { queue_change(me, plan, promise); });
  return promise;
}

} // namespace

caf::behavior instance(caf::event_based_actor* self, services& with, std::string project, std::string name) {
  auto me = std::make_shared<instance_data>(instance_data{with, self, std::move(project), std::move(name)});
  if (auto spec = me->spec()) me->type = spec->read([](auto s) { return s.getType(); });
  if (auto recorded = load<schema::InstanceStatus>(with.db.read(), table::statuses, me->id())) restore(me, *recorded);
  load_move_guard(me);
  self->attach_functor([me] { // the actor's state refers to itself: let go
    for (auto left = std::exchange(me->queue, {}); !left.empty() && !me->spec(); left.pop_front()) left.front()();
    me->when_clear.clear();
    me->when_released.clear();
    me->adaptations.clear();
    me->forwarding.clear();
    me->halting = {};
    me->when_files_rest = nullptr;
    me->monitor_watch.reset();
    me->leader_watch.reset();
    me->node_watch.reset();
    me->nics.reset();
    me->observer.reset();
    me->health.reset();
    me->moved.reset();
  });
  return envelope_handlers(
      [me](const envelope<schema::UpdateInstance>& request) {
        return change(me, [me, request] { return plan_update(*me, request); });
      },
      [me](const envelope<schema::RenameInstance>& request) {
        return change(me, [me, request] { return plan_rename(*me, request); });
      },
      [me](const envelope<schema::RebuildInstance>& request) {
        return change(me, [me, request] { return plan_rebuild(*me, request); });
      },
      [me](const envelope<schema::CreateInstance>& request) {
        return change(me, [me, request] { return plan_again(*me, request); });
      },
      [me](const envelope<schema::ChangeInstanceState>& request) {
        auto plan = [me, request] { return plan_state_change(*me, request); };
        if (is_forced_stop(request)) return change(me, plan, true);
        return after_copies(me, request, [&] { return change(me, plan); });
      },
      [me](const envelope<schema::SnapshotsPost>& request) {
        return change(me, [me, request] { return plan_snapshot(*me, request); });
      },
      [me](const change_snapshot& request) {
        return change(me, [me, request] { return plan_snapshot_change(*me, request); });
      },
      [me](const prune_snapshots& request) { return change(me, [me, request] { return plan_prune(*me, request); }); },
      [me](const envelope<schema::BackupsPost>& request) {
        auto plan = while_here(me, [me, request] { return plan_backup(*me, request); });
        return me->backups.start(me->self, me->with, plan());
      },
      [me](const change_backup& request) {
        return aside(me, [me, request] { return plan_backup_change(*me, request); });
      },
      [me](const change_volume_notes& request) {
        return change(me, [me, request] { return plan_volume_notes(*me, request); });
      },
      [me](const restore_from_trash& request) {
        return change(me, [me, request] { return plan_restore_in_place(*me, request); });
      },
      [me](const restore_from_backup& request) {
        return change(me, [me, request] { return plan_restore_from_backup(*me, request); });
      },
      [me](const delete_instance& request) { return delete_unless_guarded(me, request); },
      [me](const move_began& move) {
        reply_promise<void> promise = promise_of(me->self);
        begin_move_guard(me, move, [promise](const outcome<void>& done) { answer(promise, done); });
        return promise;
      },
      [me](const move_ended& move) {
        reply_promise<void> promise = promise_of(me->self);
        end_guarded_transfer(me, move, [promise] { promise.deliver(); });
        return promise;
      },
      [me](const depart_instance& request) {
        return change(me, [me, request] { return plan_departure(*me, request); });
      },
      [me](const run_exec& request) { return after_copies(me, request, [&] { return exec(me, request); }); },
      [me](const locate_root& request) { return locate_files(me, request->getWrite()); },
      [me](const guest_ready& said) { return note_ready(me, said->getReady()); },
      [me](const step_act& step) { return perform(me, step); },
      [me](const step_undo& step) { return take_back(me, step); },
      [me](const operation_ended& over) {
        if (over.id() != me->busy_with) return;
        give_back_claim(me);
        me->busy = false;
        me->busy_with.clear();
        follow_conditions(me);
        serve_next(me);
      },
      [me](const host_changed&) { follow_devices(me); }, [me](const lxcfs_changed&) { renew_lxcfs(me); },
      [me](const vm_event& event) {
        on_machine_news(me, {event->getKey(), event->getWhat(), event->getDetail()});
      },
      [me](monitor_ended gone) { on_monitor_ended(me, gone.life); },
      [me](leader_ended gone) { on_leader_ended(me, gone.life); },
      [me](halt_timeout late) { on_halt_timeout(me, late); }, [](const resume& back) { back.run(); });
}

} // namespace troupe
