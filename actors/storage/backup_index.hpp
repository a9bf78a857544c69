#pragma once

#include "actors/records/records.hpp"
#include "backends/image/backup_layout.hpp"
#include "messages/envelope.hpp"
#include "messages/error.hpp"
#include "messages/volume_snapshot.capnp.h"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

// What a backup says of its instance, in LXD 5's words: backup/index.yaml, which is judged, and
// backup/container/backup.yaml (backup/virtual-machine/...), which must say the same. That of a custom volume has an
// index only.

struct backup_description {
  message<schema::InstanceSpec> instance;
  std::vector<message<schema::SnapshotSpec>> snapshots; // oldest first
  bool is_machine() const {
    return instance.read([](auto i) { return i.getType() == schema::InstanceType::VIRTUAL_MACHINE; });
  }
  backup_kind kind() const { return is_machine() ? backup_kind::machine : backup_kind::container; }
};

struct backup_index {
  std::string name, pool, backend;
  bool optimized = false;
  backup_description what;
  config_map idmaps = {}; // of shifted trees, by snapshot; "": the instance
};

/// One of a backup's YAML files, which is untrusted. These are the only limits, and an export checks them too.
outcome<nlohmann::json> read_backup_yaml(std::string_view yaml, const std::string& file);

/// fault::invalid with what is wrong; fault::unsupported for what is no instance's. What only shows the state of the
/// server that wrote it is left out, volatile.* keys among it (but the cards' addresses).
outcome<backup_index> parse_backup_index(std::string_view yaml);
outcome<backup_description> parse_backup_description(std::string_view yaml);
/// The same of a document that was read already: {"container": …, "snapshots": […]}.
outcome<backup_description> instance_described(const nlohmann::json& config);

/// Troupe's name of an instance key that old releases of LXD, or Incus, spell differently.
std::string present_key_name(const std::string& key);

/// optimized_header.yaml: fault::unsupported where subvolumes lie inside of others. Empty: there is none, and so no
/// such.
outcome<void> check_streams(std::string_view yaml);

/// fault::invalid where the two would lead to different instances.
outcome<void> check_same(const backup_description& index, const backup_description& beside);

/// Both files, as they are written for an instance.
struct backup_texts {
  std::string index, description;
};
backup_texts describe_backup(const snapshot& records, schema::InstanceSpec::Reader instance,
                             const std::vector<message<schema::SnapshotSpec>>& snapshots, bool optimized,
                             bool is_version_2 = false);

/// `unsupported` if the backup is optimized and the pool has no streams.
outcome<void> check_optimized_export(const snapshot& records, std::string_view pool, bool optimized);
/// Whether the client may import streams of that driver into the pool.
outcome<void> check_optimized_import(const snapshot& records, const principal& who, const std::string& pool,
                                     const std::string& backend);

// ---- custom volumes

struct volume_index {
  message<schema::VolumeSpec> volume;
  std::vector<message<schema::VolumeSnapshotSpec>> snapshots; // oldest first
  std::string backend = {};
  bool optimized = false;
  config_map idmaps = {}; // as in backup_index
};
/// As for instances; what only shows which driver the volume was on is left out as well.
outcome<volume_index> parse_volume_index(std::string_view yaml);
/// {"volume": …, "volume_snapshots": […]}
outcome<volume_index> volume_described(const nlohmann::json& config);
std::string describe_volume(const snapshot& records, schema::VolumeSpec::Reader volume,
                            const std::vector<message<schema::VolumeSnapshotSpec>>& snapshots, bool optimized,
                            bool is_version_2 = false);

/// The argument "version" of a step that packs a backup.
outcome<std::string> index_version(uint32_t requested);

} // namespace troupe
