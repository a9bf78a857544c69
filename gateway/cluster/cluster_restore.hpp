#pragma once

#include "actors/cluster/backup_file.hpp"
#include "actors/messaging/services.hpp"
#include "actors/operations/job.hpp"

namespace troupe {

/// Restores the configuration (actors/store/restore_plan.hpp). Then each member recovers the instances and volumes that
/// its pools have without a record, and the instances get their configuration of the backup. It can be repeated after
/// an interruption. The job's metadata gets lists under "created", "changed", "deleted", "missing" (data that no pool
/// has) and "left" (what is not as in the backup, and why).
outcome<void> restore_cluster(job_context& job, const cluster_backup& backup, bool dry_run);

} // namespace troupe
