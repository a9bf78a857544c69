#include "actors/cluster/lease_fencing.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "backends/instance/fence/pool_mounts.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// A pool that is not mounted now counts as it did before.
std::vector<std::string> shared_pools_on_network(const snapshot& records, const std::string& directory) {
  std::vector<std::string> out, before = unfenced_pools_of(records, own_member(records));
  auto mounts = pool_mounts(directory).value_or(std::map<std::string, bool>{});
  for (auto& pool : keys_of(records, table::own_pools))
    if (!holder_of(records, own_member(records), pool).empty() &&
        (mounts.contains(pool) ? mounts[pool] : std::ranges::count(before, pool) > 0))
      out.push_back(pool);
  return out;
}

} // namespace

lease_fencing check_fencing(const store& db, const state_dir& dir, int64_t seconds) {
  if (seconds == 0) return {};
  auto records = db.read();
  lease_fencing out;
  // It fires within the last quarter of the lease.
  if (auto device = server_text(records, "cluster.watchdog"); !device.empty())
    out.wanted = {device, static_cast<int>(std::min<int64_t>(seconds / 5, 60)), dir.storage_pools};
  auto report = fence_of(dir).reported_watchdog();
  bool is_reported = !out.wanted.device.empty() && report.device == out.wanted.device;
  if (is_reported && report.problem.empty() && report.seconds <= out.wanted.seconds) return out;
  out.unfenced_pools = shared_pools_on_network(records, dir.storage_pools);
  if (is_reported && !report.problem.empty())
    out.problem = report.problem;
  else if (!out.wanted.device.empty())
    out.is_arming = true;
  else if (!out.unfenced_pools.empty())
    out.problem = "Automatic failover needs cluster.watchdog on this member, because these storage pools are on a "
                  "network file system: " +
                  joined(out.unfenced_pools, ", ");
  return out;
}

} // namespace troupe
