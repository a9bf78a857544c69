#pragma once

#include "scheduling/rules.hpp"

#include <optional>
#include <span>

namespace troupe {

/// Why a member suits an instance badly, although it may have the instance. The later ones are worse.
enum class drawback : uint8_t { none, overcommitted, no_kvm, little_space, little_memory, other_cpu, no_device };
drawback drawback_of(const cluster_model& cluster, const instance_model& instance, const member_model& member);

/// A member's load with one more instance, in percent. Each is the mean of what is used and what is reserved.
struct load_scores {
  double memory = 0, cpu = 0, disk = 0;

  double total() const { return 0.5 * memory + 0.3 * cpu + 0.2 * disk; }
};

struct member_rating {
  uint32_t member = 0;
  size_t instances = 0;
  std::string refusal = {}; // empty: the instance may be there
  drawback lacks = drawback::none;
  rule_distance distance = {};
  std::optional<load_scores> scores = {}; // nullopt: the member has not reported its load
};
/// One for each of the cluster's members, in their order.
std::vector<member_rating> rate_members(const cluster_model& cluster, const instance_model& instance);

/// Total scores that differ by less count as equal, because the measurements are coarse and some seconds old.
inline constexpr double score_tolerance = 10;

/// Of the members without a refusal: those with the least drawback, then those nearest to the permissive rules, then
/// those with the lowest score, and of these the first with the fewest instances. nullptr if all are refused.
const member_rating* best_rated(std::span<const member_rating> all);

/// Why the member is `best`, or is not. It completes a sentence about the member.
std::string explain_rating(const cluster_model& cluster, const instance_model& instance, const member_rating& one,
                           const member_rating* best);

} // namespace troupe
