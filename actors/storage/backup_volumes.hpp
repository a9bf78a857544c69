#pragma once

#include "actors/storage/pools.hpp"
#include "backends/image/archives.hpp"

namespace troupe {

// The volumes in the backup of an instance or of a custom volume: as trees of files, or as the pool's own streams.
// Lists have the snapshots first, oldest first, and then the instance or the volume itself. All calls block.

struct backup_volume {
  std::string snapshot; // empty: the instance or the volume itself
  volume_id id;
  std::string idmap = "[]"; // how the IDs of its files are stored in the backup
};

outcome<std::vector<archive_part>> pack_trees(storage_driver& driver, backup_kind kind,
                                              const std::vector<backup_volume>& volumes);
/// Sets `idmap` to what their streams will have.
outcome<void> read_idmaps(storage_driver& driver, backup_kind kind, std::vector<backup_volume>& volumes);
/// Each stream holds what its volume has besides the one before.
outcome<std::vector<archive_part>> pack_streams(const services& with, storage_driver& driver, backup_kind kind,
                                                const std::vector<backup_volume>& volumes);

/// Fills the one volume of an import, instead of an archive.
using restore_source = std::function<outcome<void>(backup_kind kind, new_volume& into, const cancel_token& stop)>;

struct unpack_order {
  const unique_fd& file;
  backup_kind kind;
  bool is_optimized = false;
  std::vector<backup_volume> volumes;
  restore_source source = {};
};
/// Creates the volumes for the step's operation, with the step's size and options. Returns the instance's backup.yaml.
outcome<std::optional<std::string>> unpack_volumes(const services& with, storage_driver& driver, const step_act& act,
                                                   const unpack_order& order, const progress_sink& progress,
                                                   const cancel_token& stop);

} // namespace troupe
