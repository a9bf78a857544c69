#pragma once

#include "actors/instances/plans/instance_copy.hpp"
#include "actors/operations/saga.hpp"
#include "actors/projects/instance_admission.hpp"

namespace troupe {

/// The VOLUME paths of an application's image that none of these devices provides.
std::vector<std::string> volume_paths_on_root_disk(const config_map& config, const device_map& devices);

/// The custom volumes for the VOLUME paths of an application's image. They are created in the instance's saga.
class image_volumes {
public:
  /// Adds a disk to the draft for each such path that has none. `properties`: the image's, as config keys.
  void add_missing(const snapshot& records, const config_map& properties, instance_draft& to);
  /// Gives the copy of an instance of `project` its own copy of the volume of each exclusive disk.
  void copy_from(const snapshot& records, const std::string& project, const original& from, instance_draft& to);
  /// A snapshot of the original, with those copies in place of the original's volumes.
  snapshot_record with_copies(const snapshot_record& taken) const;
  /// Call it before `admit`, which reports a volume that the caller may not view as missing.
  outcome<void> check_rights(const principal& who, const std::string& project) const;
  /// Call it after `admitted_instance::bind`.
  outcome<void> create_in(saga& plan, const admitted_instance& it) const;

private:
  struct wanted_volume {
    std::string pool, name, path;
    std::string source = {}, source_project = {}, source_pool = {}, source_snapshot = {}; // of a copy
  };
  bool attach_copy(config_map& disk) const;
  void add(const snapshot& records, wanted_volume volume, const std::string& device, instance_draft& to);

  std::vector<wanted_volume> all_;
};

} // namespace troupe
