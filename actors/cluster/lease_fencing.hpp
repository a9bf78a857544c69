#pragma once

#include "actors/records/leases.hpp"
#include "backends/instance/fence/fence.hpp"
#include "runtime/state_dir.hpp"

namespace troupe {

/// Whether this member is sure to stop writing to its shared pools when its lease ends. A network file system needs an
/// armed watchdog for that.
struct lease_fencing {
  fence::watchdog_setting wanted = {};
  std::vector<std::string> unfenced_pools = {};
  bool is_arming = false;   // troupe-fence has not reported on `wanted` yet
  std::string problem = {}; // for the warning
};
/// For a lease of `seconds`; 0: none. It reads the state directory and the mount table.
lease_fencing check_fencing(const store& db, const state_dir& dir, int64_t seconds);

} // namespace troupe
