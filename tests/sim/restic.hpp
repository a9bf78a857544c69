#pragma once

#include <string>
#include <vector>

namespace troupe::sim {

// A model of restic with one repository, in place of backends/backup/restic.cpp. It fails the run if a retention
// deletes the newest backup of an instance or volume.

std::vector<std::string> stored_backup_ids();
/// Also those that were deleted since.
size_t backups_ever_stored();

} // namespace troupe::sim
