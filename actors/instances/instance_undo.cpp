#include "actors/instances/instance_undo.hpp"

#include "actors/devices/hardware.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_files.hpp"
#include "actors/instances/instance_saved_state.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/pool_change.hpp"
#include "actors/messaging/ask.hpp"
#include "messages/try.hpp"
#include "runtime/child.hpp"

#include <caf/event_based_actor.hpp>
#include <poll.h>

namespace troupe {
namespace {

// The record never heard of the change, of which some may be there.
void take_back_devices(const instance_ptr& me, const saga_step& step, undo_promise promise) {
  auto had = me->status.read([](schema::InstanceStatus::Reader s) {
    return expansion{to_map(s.getConfig()), to_map(s.getDevices())};
  });
  auto recorded = load<schema::InstanceStatus>(me->with.db.read(), table::statuses, me->id());
  if (recorded)
    recorded->read([&](schema::InstanceStatus::Reader s) { had = {to_map(s.getConfig()), to_map(s.getDevices())}; });
  adapt(me, had, true, {from_arguments(step.args)}, [promise](outcome<void> done) { answer(promise, done); });
}

// What is down stays down, and the record shows it.
void take_back_halt(const instance_ptr& me, undo_promise promise) {
  auto recorded = load<schema::InstanceStatus>(me->with.db.read(), table::statuses, me->id());
  bool known = recorded && recorded->read([](auto s) { return s.getState() == instance_state::STOPPED; });
  if (me->now == instance_state::STOPPED && !known) record_unasked(me, "instance-stopped");
  promise.deliver();
}

/// `apply` updates the actor's state after an undo that has worked.
template <class Apply>
void end_undo(const instance_ptr& me, const outcome<void>& undone, const undo_promise& promise, Apply apply) {
  if (!undone) {
    enter_error(me, undone.error());
    return promise.deliver(undone.error());
  }
  bool was_error = me->now == instance_state::ERROR;
  apply();
  if (was_error) record_state(me, "");
  promise.deliver();
}

// `arrived`: the boot was that of a live migration, so no other operation can have started the VM.
void take_back_boot(const instance_ptr& me, bool arrived, const undo_promise& promise) {
  if (arrived) me->type = schema::InstanceType::VIRTUAL_MACHINE;
  ++me->clearing;
  on_blocking_thread(
      me->self, me->with,
      [&with = me->with, &driver = me->driver(), id = me->id(), key = me->key(), table = table_of(*me), arrived] {
        auto recorded = arrived ? std::nullopt : load<schema::InstanceStatus>(with.db.read(), table::statuses, id);
        auto ended = end_what_is_not_recorded(driver, key, recorded.value_or(status_record{}));
        if (ended.value_or(false)) release_hardware_of(table);
        return ended;
      },
      [me, promise](const outcome<bool>& ended) {
        end_undo(me, ended.map([](bool) {}), promise, [&] {
          if (!*ended || me->now == instance_state::STOPPED) return;
          auto recorded = load<schema::InstanceStatus>(me->with.db.read(), table::statuses, me->id());
          set_gone_down(me, recorded && has_gone_down(*recorded));
          settle_down(me);
        });
        end_clearing(me);
      });
}

void take_back_freezer(const instance_ptr& me, bool freeze, const undo_promise& promise) {
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), freeze] { return freeze ? driver.freeze(key) : driver.unfreeze(key); },
      [me, promise, freeze](const outcome<void>& done) {
        end_undo(me, done, promise, [&] {
          bool ending = me->now == instance_state::STOPPED || me->now == instance_state::STOPPING;
          if (!ending) enter(me, freeze ? instance_state::FROZEN : instance_state::RUNNING);
        });
      });
}

void take_back(const instance_ptr& me, const saga_step& step, const std::string& operation, undo_promise promise) {
  auto& kind = step.kind;
  if (kind == "instance.halt") return take_back_halt(me, promise);
  if (kind == "instance.adapt") return take_back_devices(me, step, promise);
  if (kind == "instance.release") return promise.deliver();
  if (kind == "instance.close") return open_files(me, promise);
  if (kind == "instance.mirror") return undo_mirror(me, step, promise);
  if (kind == "instance.hold")
    return release_disks(me, operation, holds_still(step),
                         [promise](const outcome<void>& done) { answer(promise, done); });
  if (kind == "instance.save") return wake_machine(me, [promise](const outcome<void>& done) { answer(promise, done); });
  // A step that was refused is undone too. The state then belongs to another operation, and must stay.
  if (!me->changed_by.empty() && me->changed_by != operation) return promise.deliver();
  if (kind == "instance.boot") return take_back_boot(me, get(step.args, "action") == "arrive", promise);
  take_back_freezer(me, kind == "instance.thaw", promise);
}

} // namespace

outcome<bool> end_what_is_not_recorded(instance_driver& driver, const std::string& key, const status_record& recorded) {
  auto found = driver.find(key);
  if (!found) return tl::unexpected{found.error()};
  if (*found) {
    bool known = recorded.read([&](schema::InstanceStatus::Reader status) {
      return status.getMonitor() == (*found)->monitor && status.getMonitorStart() == (*found)->monitor_start;
    });
    if (known) return false;
    auto monitor = open_pidfd((*found)->monitor);
    TRY(driver.kill(key, (*found)->leader));
    pollfd end{monitor.get(), POLLIN, 0};
    if (monitor && poll(&end, 1, 10'000) != 1) TRY(driver.end_by_force(key, **found));
  }
  driver.sweep(key);
  return true;
}

// A graceful stop may wait for ever for its end: whoever undoes it waits no longer.
undo_promise take_back(const instance_ptr& me, const step_undo& undo) {
  if (undo.kind() == "instance.halt" && is_asked_to_stop(*me)) // a forced one ends soon by itself
    give_up_halting(me, {fault::cancelled, "The stop was cancelled"});
  return in_turn(me->self, me->with, undo,
                 [me, undo](const auto& promise) { take_back(me, undo.step(), undo.operation(), promise); });
}

} // namespace troupe
