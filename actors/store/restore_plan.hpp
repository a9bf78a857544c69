#pragma once

#include "actors/cluster/backup_file.hpp"
#include "actors/records/records.hpp"

namespace troupe {

/// One commit that makes the cluster's configuration that of a backup. It never deletes or invents data: pools, images,
/// volumes and instances stay, with everything that they need. Members are matched by name.
struct restore_plan {
  batch change;
  std::vector<std::string> created, changed, deleted; // "profile default/web"
  std::vector<std::string> left;                      // what is not as in the backup afterwards, and why
};
/// A record that names a volume or an instance waits until that exists, so a later plan may have more to do.
restore_plan plan_restore(snapshot records, const cluster_backup& backup);

/// The instances, volumes and images of the backup that the cluster does not have.
std::vector<std::string> data_missing_from(const snapshot& records, const cluster_backup& backup);
/// For each instance whose configuration is not that of the backup: its record with that configuration.
std::vector<message<schema::InstanceSpec>> instances_to_reconfigure(const snapshot& records,
                                                                    const cluster_backup& backup);

} // namespace troupe
