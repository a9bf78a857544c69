#pragma once

#include "actors/records/instance_records.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/volume_snapshot.capnp.h"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

// The root volume of an instance has no record of its own. Clients see it as derived from the instance's record.

inline bool is_root_volume_type(std::string_view type) { return type == "container" || type == "virtual-machine"; }

volume_record root_volume(schema::InstanceSpec::Reader instance);
message<schema::VolumeSnapshotSpec> root_volume_snapshot(schema::InstanceType type, const snapshot_record& taken);

/// What users have set on a root volume.
struct volume_notes {
  std::string description;
  config_map config; // user.* keys and those of the storage driver
  bool empty() const { return description.empty() && config.empty(); }
};
volume_notes read_notes(schema::VolumeNotes::Reader from);
void write_notes(schema::VolumeNotes::Builder to, const volume_notes& notes);
/// From a volume as backups and other servers describe it. Keys that describe its layout in their pool are left out.
volume_notes notes_in(const nlohmann::json& volume);
/// The descriptions and user.* keys of a list of snapshots, by their names.
std::map<std::string, volume_notes> notes_by_name(const nlohmann::json& snapshots);

/// `Spec` is InstanceSpec or SnapshotSpec.
template <class Spec>
volume_notes notes_of(const message<Spec>& record) {
  return record.read([](auto spec) { return read_notes(spec.getVolumeNotes()); });
}
template <class Spec>
message<Spec> with_notes(const message<Spec>& record, const volume_notes& notes) {
  if (notes.empty() && notes_of(record).empty()) return record;
  return changed(record, [&](auto spec) { write_notes(spec.initVolumeNotes(), notes); });
}

} // namespace troupe
