#include "actors/cluster/lost_pools.hpp"

#include "actors/cluster/move_plans.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/leases.hpp"
#include "backends/storage/storage_driver.hpp"

namespace troupe {

std::vector<std::string> pools_lost_by(const snapshot& records, member_id member) {
  auto out = keys_of(records, table::pools);
  std::erase_if(out, [&](const std::string& pool) {
    auto lacks = [&](member_id id) {
      return has_open_warning(records, location_of_member(id), warnings::pool_unavailable,
                              "/1.0/storage-pools/" + pool);
    };
    auto reaches = [&](const member_facts& other) {
      return other.online && !lacks(other.id) && !holder_of(records, other.id, pool).empty();
    };
    return !lacks(member) || !traits_of(driver_name_of(records, pool)).is_remote ||
           std::ranges::none_of(all_members(records), reaches);
  });
  return out;
}

bool needs_failover_for_pools(const snapshot& records) {
  auto self = own_member(records);
  auto pools = pools_lost_by(records, self);
  return !pools.empty() && std::ranges::any_of(plan_failover(records, {self}, false), [&](const planned_move& one) {
    auto devices = one.spec.read([&](auto s) { return expand(records, s).devices; });
    return !one.refusal && is_meant_to_run(records, self, one.key) && std::ranges::any_of(devices, [&](auto& device) {
      return std::ranges::count(pools, get(device.second, "pool")) > 0;
    });
  });
}

} // namespace troupe
