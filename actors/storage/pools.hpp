#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/records.hpp"
#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// The volume that a step names: KIND/NAME, or containers by their name alone.
inline volume_id volume_named(std::string_view word) {
  auto slash = word.find('/');
  if (slash == word.npos) return {"containers", std::string{word}};
  return {std::string{word.substr(0, slash)}, std::string{word.substr(slash + 1)}};
}

/// The step that makes `volume` out of that of `from_pool`.
saga_step copy_step(const std::string& pool, const std::string& volume, const std::string& from_pool,
                    const std::string& from, const std::string& size = {});

/// To the pools actor; requests that name a pool are passed on to that pool's actor.
/// They are answered once the pool is up.

using root_mount_ptr = std::shared_ptr<const root_mount>;
using mount_reply = handle_reply<const root_mount>;
/// Mounts a volume until the reply and all copies of its root_mount are destroyed, on any thread.
struct borrow_volume : command<mail::AcquireVolume, mount_reply> {
  borrow_volume(const std::string& pool, const volume_id& volume)
      : command{[&](auto m) {
          m.setPool(pool);
          m.setKind(volume.kind);
          m.setName(volume.name);
        }} {}
};

using driver_ptr = std::shared_ptr<storage_driver>;
using driver_reply = handle_reply<storage_driver>;
/// The driver, to read from the pool on a blocking thread.
struct borrow_driver : command<mail::AcquireDriver, driver_reply> {
  explicit borrow_driver(const std::string& pool) : command{[&](auto m) { m.setPool(pool); }} {}
};

/// The same for a blocking thread. Waits for the first attempt to open the pool, which follows the daemon's start.
/// not_found: there is no such pool.
outcome<driver_ptr> await_driver(const services& with, std::string_view pool);

/// Does not wait, so the driver's calls fail if the pool is still being opened. For its traits, and optional values.
outcome<driver_ptr> driver_of_pool(const services& with, std::string_view pool);

/// A pool that there is already and that has no record: it gets one, as of a new pool whose config is `request`'s.
struct recover_pool { // -> operation_record
  envelope<schema::PoolsPost> request;
};
/// Its driver, for who looks at a pool that has none yet. Making it touches nothing. nullptr: there is no such driver.
driver_ptr make_driver(const services& with, const std::string& pool, const std::string& driver,
                       const config_map& config);

struct delete_pool { // -> operation_record
  std::string pool;
  std::shared_ptr<const header> head;
};
struct update_pool { // -> operation_record
  std::string pool;
  envelope<schema::PoolPut> request;
  std::string etag;
  bool patch = false;
  bool of_member = false; // it is for this member of a cluster, and says its own keys, too
};

/// INTERNAL, pools -> pool at start-up and after creation: bring it up.
using open_pool = command<mail::OpenPool>;

/// The POOLS actor: admission of pools, and the way to each pool's actor.
/// (envelope<PoolsPost>) -> operation_record; (step_act), (step_undo): steps "pool.*" itself, "volume.*" and
/// "image.unload" by the pool's actor.
caf::behavior pools(caf::event_based_actor* self, services& with);

/// The POOL actor: one storage pool; the only one that changes its volumes. Unpacks an image once, however many ask.
caf::behavior pool(caf::event_based_actor* self, services& with, std::string name, driver_ptr driver);

} // namespace troupe
