#include "actors/instances/actor/instance_files.hpp"

#include "actors/config/id_exceptions.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/operations/pins.hpp"
#include "backends/instance/id_maps.hpp"
#include "messages/config_key.hpp"

namespace troupe {
namespace {

constexpr std::chrono::seconds upload_patience{30};

// A running guest has the IDs of its start, whatever it gets the next time.
id_range ids_of_files(const instance& me, const spec_record& spec, bool is_running) {
  id_range ids;
  std::string exceptions;
  if (const auto status = me.status.view(); is_running && status->hasBooted()) {
    ids = {status->getIdmapBase(), status->getIdmapSize()};
    exceptions = get(to_map(status->getConfig()), "raw.idmap");
  } else {
    const auto fields = spec.view();
    const auto config = expand(me.services.db.read(), *fields).config;
    if (!is_true(get(config, "security.privileged"))) ids = {fields->getIdmapBase(), fields->getIdmapSize()};
    exceptions = id_exceptions(me.services.ids, ids, config);
  }
  if (is_running) ids = with_mapped_root(ids, exceptions);
  ids.size = count_ids(ids, exceptions);
  return ids;
}

} // namespace

outcome<void> instance_files::check_is_open() const {
  if (is_closed_) return me_.refuse(fault::busy, "The instance is moving to another member");
  return {};
}

outcome<file_root_ptr> instance_files::locate() { return locate_with(nullptr); }

outcome<file_root_ptr> instance_files::locate_for_writing() {
  TRY(check_is_open());
  const awaited<outcome<pins_ptr>> granted;
  take_pins(me_.actor, me_.services, {{{instance_pin(me_.key()), pin_kind::write}}, "Writing a file"}, granted);
  auto pins = TRY(granted.get());
  TRY(me_.move_guard.before_file_write());
  return locate_with(std::move(pins));
}

outcome<file_root_ptr> instance_files::locate_with(std::shared_ptr<void> pins) {
  const auto spec = me_.spec();
  if (!spec) return me_.refuse(fault::not_found, "Instance not found");
  TRY(check_is_open());

  const bool is_running = me_.state.guest() != nullptr;
  auto found = std::make_shared<located_root>();
  found->visit = std::make_shared<std::pair<usage_counter::token, std::shared_ptr<void>>>(users_.add_user(), pins);
  found->key = me_.key();
  found->driver = &me_.driver();
  found->leader = is_running ? me_.status.init_pid() : 0;
  found->ids = ids_of_files(me_, *spec, is_running);
  found->root = TRY(me_.mount_root(text(spec->view()->getPool())));
  return found;
}

outcome<void> instance_files::close() {
  is_closed_ = true;
  if (!users_.wait_until_unused(upload_patience))
    return me_.refuse(fault::busy, "A file of the instance is still being written; try again");
  return me_.blocking([&driver = me_.driver(), key = me_.key()]() -> outcome<void> {
    driver.end_file_sessions(key);
    return {};
  });
}

} // namespace troupe
