#pragma once

#include "actors/cluster/backup_file.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

/// What a restore has done, as the metadata of its operation: lists in JSON under "created", "changed", "deleted",
/// "missing" (data that no pool has) and "left" (what is not as in the backup, and why).
struct restore_report {
  config_map metadata;
  outcome<void> result;
};

/// Restores the configuration (actors/store/restore_plan.hpp). Then each member recovers the instances and volumes that
/// its pools have without a record, and the instances get their configuration of the backup. It can be repeated after
/// an interruption. Blocks.
restore_report restore_cluster(services& with, const std::shared_ptr<const header>& head, const cluster_backup& backup,
                               bool dry_run);

} // namespace troupe
