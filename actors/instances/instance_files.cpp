#include "actors/instances/instance_files.hpp"

#include "actors/messaging/ask.hpp"
#include "actors/operations/pins.hpp"
#include "actors/storage/pools.hpp"
#include "backends/instance/id_maps.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr std::chrono::seconds upload_patience{30};

bool has_processes(instance_state now) {
  return now == instance_state::RUNNING || now == instance_state::FROZEN || now == instance_state::STOPPING;
}

// One for all who are at the files; whoever drops it last tells the actor.
std::shared_ptr<void> begin_visit(const instance_ptr& me) {
  auto visit = me->file_visits.lock();
  if (visit) return visit;
  auto at_rest = [weak = std::weak_ptr{me}] {
    auto it = weak.lock();
    if (it && it->file_visits.expired() && it->when_files_rest) std::exchange(it->when_files_rest, nullptr)();
  };
  visit = {me.get(), [actor = handle_of(me->self), at_rest](void*) { post(actor, resume{at_rest}); }};
  me->file_visits = visit;
  return visit;
}

void end_sessions(const instance_ptr& me, const step_promise& promise) {
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key()]() -> outcome<step_done> {
        driver.end_file_sessions(key);
        return step_done{};
      },
      [promise](const outcome<step_done>& done) { answer(promise, done); });
}

void locate_pinned(const instance_ptr& me, const reply_promise<root_reply>& promise, pins_ptr pins) {
  auto spec = me->spec();
  if (!spec) return promise.deliver(error{fault::not_found, "Instance not found"});
  if (me->files_closed) return promise.deliver(error{fault::busy, "The instance is moving to another member"});
  auto found = std::make_shared<located_root>();
  found->visit = std::make_shared<std::pair<std::shared_ptr<void>, pins_ptr>>(begin_visit(me), std::move(pins));
  found->key = me->key();
  found->driver = &me->driver();
  bool up = has_processes(me->now);
  if (up) found->leader = me->status.read([](auto s) { return s.getLeader(); });
  std::string exceptions;
  // A running instance has the IDs of its boot, whatever it gets the next time.
  if (up && me->status.read([](auto s) { return s.hasBooted(); }))
    me->status.read([&](schema::InstanceStatus::Reader s) {
      found->ids = {s.getIdmapBase(), s.getIdmapSize()};
      exceptions = get(to_map(s.getConfig()), "raw.idmap");
    });
  else
    spec->read([&](schema::InstanceSpec::Reader s) {
      auto config = expand(me->with.db.read(), s).config;
      if (!is_true(get(config, "security.privileged"))) found->ids = {s.getIdmapBase(), s.getIdmapSize()};
      exceptions = id_exceptions(me->with.ids, found->ids, config);
    });
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  if (up) found->ids = with_mapped_root(found->ids, exceptions);
  found->ids.size = count_ids(found->ids, exceptions);
  auto located = [promise, found](const outcome<root_mount_ptr>& root) {
    if (!root) return promise.deliver(root.error());
    found->root = **root;
    promise.deliver(root_reply{found});
  };
  ask<mount_reply>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())}, located);
}

} // namespace

reply_promise<root_reply> locate_files(const instance_ptr& me, bool write) {
  reply_promise<root_reply> promise = promise_of(me->self);
  if (!write || me->files_closed) { // a write to closed files is refused without waiting
    locate_pinned(me, promise, nullptr);
    return promise;
  }
  take_pins(me->self, me->with, {{{instance_pin(me->key()), pin_kind::write}}, "Writing a file"},
            [me, promise](const outcome<pins_ptr>& pins) {
              if (!pins) return promise.deliver(pins.error());
              before_file_write(me, [me, promise, pins](const outcome<void>& allowed) {
                allowed ? locate_pinned(me, promise, *pins) : promise.deliver(allowed.error());
              });
            });
  return promise;
}

void close_files(const instance_ptr& me, const step_promise& promise) {
  me->files_closed = true;
  if (me->file_visits.expired()) return end_sessions(me, promise);
  me->when_files_rest = [me, promise] { end_sessions(me, promise); };
  send_later(me->self, upload_patience, resume{[me, promise] {
               if (!promise.pending() || !std::exchange(me->when_files_rest, nullptr)) return;
               promise.deliver(error{fault::busy, "A file of the instance is still being written; try again"});
             }});
}

void open_files(const instance_ptr& me, const undo_promise& promise) {
  me->files_closed = false;
  promise.deliver();
}

} // namespace troupe
