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
  visit = {me.get(), [actor = handle_of(me->self)](void*) { post(actor, files_at_rest{}); }};
  me->file_visits = visit;
  return visit;
}

void end_sessions(const instance_ptr& me, const sure_promise& promise) {
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key()]() -> outcome<step_result_ptr> {
        driver.end_file_sessions(key);
        return std::make_shared<const step_result>();
      },
      [promise](const outcome<step_result_ptr>& done) { answer(promise, done); });
}

void locate_pinned(const instance_ptr& me, const sure_promise& promise, pins_ptr pins) {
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
  auto pool = spec->read([&](schema::InstanceSpec::Reader s) {
    auto config = expand(me->with.db.read(), s).config;
    if (!is_true(get(config, "security.privileged"))) found->ids = {s.getIdmapBase(), s.getIdmapSize()};
    exceptions = id_exceptions(me->with.ids, found->ids, config);
    return text(s.getPool());
  });
  if (up) // its ids are those it was booted with, whatever it gets the next time
    me->status.read([&](schema::InstanceStatus::Reader s) {
      if (!s.hasBooted()) return;
      found->ids = {s.getIdmapBase(), s.getIdmapSize()};
      exceptions = get(to_map(s.getConfig()), "raw.idmap");
    });
  found->ids.size = count_ids(found->ids, exceptions);
  auto located = [promise, found](const outcome<root_mount_ptr>& root) {
    if (!root) return promise.deliver(root.error());
    found->root = **root;
    promise.deliver(file_root_ptr{found});
  };
  ask<root_mount_ptr>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())}, located);
}

} // namespace

sure_promise locate_files(const instance_ptr& me) {
  auto promise = promise_of(me->self);
  locate_pinned(me, promise, nullptr);
  return promise;
}

sure_promise locate_files_to_write(const instance_ptr& me) {
  if (me->files_closed) return locate_files(me); // refused without waiting
  auto promise = promise_of(me->self);
  take_pins(me->self, me->with, {{{instance_pin(me->key()), pin_kind::write}}, "Writing a file"},
            [me, promise](const outcome<pins_ptr>& pins) {
              if (!pins) return promise.deliver(pins.error());
              if (me->moved.allow_write(me->busy)) return locate_pinned(me, promise, *pins);
              promise.deliver(error{fault::not_found, "The instance has moved to another server"});
            });
  return promise;
}

letter root_request(std::shared_ptr<const header> head, file_access access) {
  return access == file_access::write ? letter{locate_root_to_write{}} : letter{locate_root{std::move(head)}};
}

void close_files(const instance_ptr& me, const sure_promise& promise) {
  me->files_closed = true;
  if (me->file_visits.expired()) return end_sessions(me, promise);
  me->when_files_rest = [me, promise] { end_sessions(me, promise); };
  send_later(me->self, upload_patience, resume{[me, promise] {
               if (!promise.pending() || !std::exchange(me->when_files_rest, nullptr)) return;
               promise.deliver(error{fault::busy, "A file of the instance is still being written; try again"});
             }});
}

void open_files(const instance_ptr& me, const sure_promise& promise) {
  me->files_closed = false;
  promise.deliver();
}

} // namespace troupe
