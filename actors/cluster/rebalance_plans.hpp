#pragma once

#include "actors/cluster/placement_records.hpp"
#include "scheduling/rebalance.hpp"

namespace troupe {

using rebalance_record = message<schema::RebalancePlan>;

/// All that a rebalancing is planned from. It needs no read view.
struct rebalance_input {
  cluster_model cluster;
  std::vector<movable_instance> instances;
  std::vector<std::string> keys;             // of `instances`: PROJECT/NAME
  std::map<std::string, uint32_t> unmovable; // how many running instances, by the reason
  rebalance_limits limits;
};

/// `loads`: of the members that take part, with their instances. `now`: in seconds, for the cooldown.
rebalance_input read_rebalance_input(const snapshot& records, const std::map<member_id, load_record>& loads,
                                     schema::RebalancePost::Reader request, int64_t now);
/// Takes up to a few seconds.
rebalance_record plan_rebalancing(const rebalance_input& input);

} // namespace troupe
