#include "actors/instances/migrated_vm.hpp"

#include "actors/instances/instance_status.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

void abandon_migrated(const instance_ptr& me, const step_promise& promise) {
  if (is_down(*me)) return promise.deliver(step_done{});
  if (!move(me, trigger::force_stop))
    return promise.deliver(error{fault::wrong_state, std::string{words_of(me->now).refusal}});
  me->halt_forced = true;
  record_migrated(me, [me, promise](const outcome<void>& recorded) {
    kill_migrated(
        me, [promise, recorded](const outcome<void>& killed) { answer_step(promise, recorded ? killed : recorded); });
  });
}

void kill_migrated(const instance_ptr& me, std::function<void(const outcome<void>&)> then) {
  if (me->now != instance_state::STOPPING) return then({}); // QEMU has ended meanwhile
  auto leader = me->status.read([](auto s) { return s.getLeader(); });
  on_urgent_thread(
      me->self, me->with, [&driver = me->driver(), key = me->key(), leader] { return driver.kill(key, leader); },
      std::move(then));
}

} // namespace troupe
