#pragma once

#include "scheduling/cluster_model.hpp"

#include <compare>

namespace troupe {

// Whether an instance may be on a member. Placement, evacuation, failover, rebalancing and the leader's check of each
// commit all ask these functions. A refusal completes a sentence about the member, and is empty if there is none.

/// How far a member is from what an instance's rules ask for, whether they are strict or not. Less is better.
struct rule_distance {
  bool is_excluded = false; // by placement.members
  uint32_t conflicts = 0;   // spread: the group's other instances on the member; compact: those elsewhere
  bool breaks_members = false, breaks_group = false; // a strict rule forbids it

  bool is_allowed() const { return !breaks_members && !breaks_group; }
  auto operator<=>(const rule_distance&) const = default; // NOLINT(modernize-use-nullptr)
};
rule_distance distance_from_rules(const cluster_model& cluster, const instance_model& instance,
                                  const member_model& member);
/// Names the strict rule that is broken, or else a permissive one. `distance` must not be zero.
std::string describe_distance(const cluster_model& cluster, const instance_model& instance,
                              const rule_distance& distance);

/// Checks the overcommit ratios of those resources of which `more` is positive.
std::string_view refusal_by_ratios(const placement_policy& policy, const member_model& member, const reservation& more);
/// Checks that the other members could still hold all reservations after the loss of any one member.
std::string_view refusal_by_reserve(const cluster_model& cluster, const reservation& more);

} // namespace troupe
