#pragma once

#include "actors/devices/disk_volumes.hpp"
#include "actors/messaging/services.hpp"
#include "actors/records/volume_records.hpp"
#include "backends/instance/id_maps.hpp"

namespace troupe {

/// An instance that is about to mount a volume.
struct volume_user {
  std::string key;
  id_maps maps;
};

/// `config` has the complete "raw.idmap", as in a boot plan and in the status of a running instance.
outcome<volume_user> volume_user_of(const services& with, const std::string& key, schema::InstanceType type,
                                    const id_range& ids, const config_map& config);

/// Shifts the root file system of a starting container if that is needed, and sets `root.shifted_on_disk`. Blocks.
outcome<void> prepare_root_ids(services& with, const volume_user& user, const config_map& config, root_mount& root);

/// The same for a mounted custom volume with the config `config`; sets `volume.idmapped` and `volume.claim`.
/// fault::in_use: the volume would have to be shifted, but another instance uses it, here or on another member. Blocks.
outcome<void> prepare_volume_ids(const services& with, const volume_place& place, const config_map& config,
                                 const volume_user& user, disk_volume& volume,
                                 const std::function<bool()>& is_used_elsewhere = {});

/// Keeps instances from shifting the IDs of a mounted custom volume, as long as the result is kept. Blocks.
outcome<std::shared_ptr<const void>> hold_volume_ids(const root_mount& volume);

} // namespace troupe
