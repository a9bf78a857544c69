#pragma once

#include "actors/messaging/services.hpp"
#include "backends/storage/takeover/foreign_pool.hpp"
#include "messages/config_map.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

struct batch;

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(volume_id, kind, name)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(foreign_volume, id, kind, name, snapshot, has_files, has_disk, is_iso, options, size,
                                   idmap)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(foreign_pool, driver, config, former_source, volumes)

/// The config of an entry of the inventory.
inline config_map foreign_config(const nlohmann::json& entry, const char* field = "config") {
  return entry.contains(field) && entry[field].is_object() ? entry[field].get<config_map>() : config_map{};
}

inline std::string title_of_entry(const char* noun, const nlohmann::json& entry) {
  auto project = entry.value("project", "default");
  return noun + (" \"" + entry.value("name", entry.value("listen_address", ""))) + '"' +
         (project == "default" ? "" : " in project \"" + project + '"');
}

inline pool_place place_of_pool(const services& with, const std::string& name) {
  return {name, with.dir.storage_pools + '/' + name, with.dir.disks};
}

/// Lists the volumes of a pool's images, custom volumes and instances. Each entry and each of its snapshots gets the
/// field "stored": its `foreign_volume`.
outcome<std::vector<foreign_volume>> assign_volumes(nlohmann::json& inventory, const nlohmann::json& pool);

/// Puts the reviewed inventory through the validation of the switch, on a private view of the records. Adds to its
/// "obstacles".
void rehearse_records(const services& with, nlohmann::json& inventory);

} // namespace troupe
