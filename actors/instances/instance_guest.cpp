#include "actors/instances/instance_guest.hpp"
#include "actors/instances/guest.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

void listen_for_guest(const instance_ptr& me, const spec_record& spec,
                      std::function<void(const outcome<std::string>& directory)> then) {
  auto doors = me->with.find(role::doors);
  if (!doors) return then(std::string{});
  me->guest_door = spec.read([](schema::InstanceSpec::Reader s) { return s.getId(); });
  ask<guest_directory>(me->self, doors, open_guest{me->project, me->name, me->guest_door},
                       [me, then = std::move(then)](const outcome<guest_directory>& made) {
                         if (made) resolve_warning(me->with, warnings::no_guest_api, me->project, me->url());
                         then(made.map([](auto& opened) { return text(opened->getDirectory()); }));
                       });
}

void open_guest_door(const instance_ptr& me, const spec_record& spec, std::function<void(std::string folder)> then) {
  bool wanted = spec.read([&](schema::InstanceSpec::Reader s) {
    return is_true(get(expand(me->with.db.read(), s).config, "security.devlxd", "true"));
  });
  if (!wanted) return then("");
  listen_for_guest(me, spec, [me, then](const outcome<std::string>& made) {
    if (made) return then(*made);
    log().warn("Instance {} starts without the guest API: {}", me->id(), made.error().message);
    raise_warning(me->with, warnings::no_guest_api, me->project, me->url(), made.error().message);
    then("");
  });
}

void close_guest_door(const instance_ptr& me, std::function<void()> then) {
  auto spec = me->spec();
  auto doors = me->with.find(role::doors);
  auto id = std::exchange(me->guest_door, 0);
  if (id == 0 && spec) id = spec->read([](schema::InstanceSpec::Reader s) { return s.getId(); });
  if (id == 0 || !doors) return then();
  ask<void>(me->self, doors, close_guest{id}, [then](const outcome<void>&) { then(); });
}

reply_promise<void> note_ready(const instance_ptr& me, bool ready) {
  auto promise = promise_of(me->self);
  outcome<void> good;
  if (me->now != instance_state::RUNNING) good = fail(fault::wrong_state, "Instance is not running");
  if (good && me->telling_ready) good = fail(fault::busy, "The previous state change is still being saved; try again");
  bool was = me->status.read([](schema::InstanceStatus::Reader s) { return s.getReady(); });
  if (!good || was == ready) {
    answer(promise, good);
    return promise;
  }
  me->telling_ready = true;
  me->status = changed(me->status, [&](schema::InstanceStatus::Builder s) { s.setReady(ready); });
  bool told = !ready || std::exchange(me->ready_life, me->life) == me->life;
  commit(me->self, me->with, result_with(me, told ? "" : "instance-ready").more, [me, promise](outcome<void> done) {
    me->telling_ready = false;
    answer(promise, done);
  });
  return promise;
}

} // namespace troupe
