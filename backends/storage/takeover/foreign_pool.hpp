#pragma once

// Storage pools of LXD or Incus become Troupe's in place, and can be returned. See docs/internals/takeover.md.
// All calls block.

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// A volume or snapshot that the other server has created.
struct foreign_volume {
  volume_id id;              // in Troupe
  std::string kind, name;    // as the other server spells them on disk: "containers", "PROJECT_NAME"
  std::string snapshot = {}; // of that volume
  bool has_files = true, has_disk = false, is_iso = false;
  config_map options = {}; // the driver's volume keys
  uint64_t size = 0;       // the limit of a file system
  std::string idmap = "[]";
};

struct foreign_pool {
  std::string driver;
  config_map config;              // as Troupe will have it
  std::string former_source = {}; // where `source` is moved from; empty: it stays in place
  std::vector<foreign_volume> volumes = {};
};

/// Completes the pool, which has the other server's config. `state_directory` is that server's. Changes nothing.
outcome<void> locate_foreign_pool(const pool_place& place, const std::string& state_directory, foreign_pool& pool);
/// Afterwards a driver recognises the pool, and has its volumes. The other server must be stopped. After a failure or
/// a crash, only `return_foreign_pool` may follow.
outcome<void> adopt_foreign_pool(const pool_place& place, const foreign_pool& pool);
/// Gives the volumes of the open pool the form that the other server expects, and deletes the images that Troupe has
/// unpacked. The pool stays usable. `wrong_state`: a volume cannot have that form.
outcome<void> prepare_return(storage_driver& driver, const foreign_pool& pool);
/// Undoes any part of `adopt_foreign_pool`, and can be repeated. No driver may have the pool open.
outcome<void> return_foreign_pool(const pool_place& place, const foreign_pool& pool);
/// Moves what the other server kept only for its clones to the pool's trash. The pool can no longer be returned.
outcome<void> drop_foreign_leftovers(storage_driver& driver);

} // namespace troupe
