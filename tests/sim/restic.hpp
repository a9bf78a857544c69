#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace troupe::sim {

// A model of restic with one repository, in place of backends/backup/restic.cpp. It fails the run if a retention
// deletes the newest backup of an instance or volume.

std::vector<std::string> stored_backup_ids();
struct made_backup {
  uint32_t host;
  int64_t time;
  std::string data;
};
/// Also those that were deleted since, in the order in which they were stored.
const std::vector<made_backup>& backups_ever_stored();

} // namespace troupe::sim
