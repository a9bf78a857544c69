#include "scheduling/rules.hpp"

#include <algorithm>

namespace troupe {
namespace {

bool is_named(const member_model& member, std::string_view entry) {
  if (!entry.starts_with('@')) return entry == member.name;
  return std::ranges::contains(member.groups, entry.substr(1));
}

bool is_excluded_by(const std::vector<std::string>& entries, const member_model& member) {
  bool has_choices = false, is_chosen = false;
  for (std::string_view entry : entries) {
    if (entry.starts_with('!')) {
      if (is_named(member, entry.substr(1))) return true;
      continue;
    }
    has_choices = true;
    is_chosen = is_chosen || is_named(member, entry);
  }
  return has_choices && !is_chosen;
}

bool is_together(const cluster_model& cluster, const group_model& group, const member_model& one, uint32_t other) {
  const auto* second = group.by_domain && !one.domain.empty() ? cluster.member(other) : nullptr;
  return one.id == other || (second && second->domain == one.domain);
}

uint32_t others_on(const cluster_model& cluster, const group_model& group, const instance_model& instance,
                   const member_model& target) {
  auto [at, end] = group.by_domain ? std::pair{group.instances.begin(), group.instances.end()}
                                   : group.instances.equal_range(target.id);
  uint32_t sum = 0;
  for (; at != end; ++at)
    if (is_together(cluster, group, target, at->first)) sum += at->second - (at->first == instance.member);
  return sum;
}

// A compact group changes its member one instance at a time. So the instances that it leaves behind do not count if
// their member is lost or evacuated, or if the group returns to a member after an evacuation.
uint32_t others_elsewhere(const cluster_model& cluster, const group_model& group, const instance_model& instance,
                          const member_model& target) {
  auto* source = cluster.member(instance.member);
  bool all_leave = source && (!source->is_available || target.is_restoring);
  uint32_t sum = 0;
  for (auto [member, count] : group.instances)
    if (!is_together(cluster, group, target, member) && !(all_leave && is_together(cluster, group, *source, member)))
      sum += count - (member == instance.member);
  return sum;
}

bool exceeds(int64_t reserved, int64_t more, int64_t total, double ratio) {
  return more > 0 && total > 0 && ratio > 0 &&
         static_cast<double>(reserved + more) > static_cast<double>(total) * ratio;
}

/// The capacity of the available members without the largest, and the reservations of all.
struct reserve_sum {
  int64_t total = 0, largest = 0, reserved = 0;

  void add(const member_model& member, int64_t its_total, int64_t its_reserved) {
    reserved += its_reserved;
    if (!member.is_available) return;
    total += its_total;
    largest = std::max(largest, its_total);
  }
  bool lacks(int64_t more, double ratio) const {
    return more > 0 && static_cast<double>(reserved + more) > static_cast<double>(total - largest) * ratio;
  }
};

} // namespace

rule_distance distance_from_rules(const cluster_model& cluster, const instance_model& instance,
                                  const member_model& member) {
  rule_distance out{is_excluded_by(instance.members, member)};
  out.breaks_members = out.is_excluded && instance.has_strict_members;
  if (auto* group = cluster.group_of(instance)) {
    auto here = others_on(cluster, *group, instance, member);
    out.conflicts = group->is_spread ? here : others_elsewhere(cluster, *group, instance, member);
    // A compact group that is split already may grow at any of its members.
    out.breaks_group = group->is_strict && out.conflicts > 0 && (group->is_spread || here == 0);
  }
  return out;
}

std::string describe_distance(const cluster_model& cluster, const instance_model& instance,
                              const rule_distance& distance) {
  if (distance.breaks_members || (distance.is_excluded && !distance.breaks_group))
    return "is excluded by placement.members";
  auto& group = *cluster.group_of(instance);
  return (group.is_spread ? "has another instance of placement group \""
                          : "lacks the other instances of placement group \"") +
         group.name + (group.by_domain ? "\" in its failure domain" : "\"");
}

std::string_view refusal_by_ratios(const placement_policy& policy, const member_model& member,
                                   const reservation& more) {
  auto& reserved = member.reserved;
  auto memory = member.load.memory.total;
  if (exceeds(reserved.memory_on(memory), more.memory_on(memory), member.instance_memory(), policy.memory_ratio))
    return "has too little unreserved memory (cluster.overcommit.memory)";
  if (exceeds(reserved.cpus * 1000, more.cpus * 1000, member.load.cpu.total, policy.cpu_ratio))
    return "has too few unreserved CPUs (cluster.overcommit.cpu)";
  for (auto& [pool, size] : more.disks)
    if (auto at = member.load.pools.find(pool);
        at != member.load.pools.end() && exceeds(reserved.disk_on(pool), size, at->second.total, policy.disk_ratio))
      return "has too little unreserved space in the storage pool (cluster.overcommit.disk)";
  return {};
}

std::string_view refusal_by_reserve(const cluster_model& cluster, const reservation& more) {
  auto& policy = cluster.policy;
  if (!policy.has_failover_reserve) return {};
  reserve_sum memory, cpu;
  for (auto& one : cluster.members) {
    memory.add(one, one.instance_memory(), one.reserved.memory_on(one.load.memory.total));
    cpu.add(one, one.load.cpu.total, one.reserved.cpus * 1000);
  }
  if (memory.lacks(more.memory_on(memory.largest), policy.memory_ratio > 0 ? policy.memory_ratio : 1))
    return "would leave too little memory for the loss of one member (cluster.failover_reserve)";
  if (policy.cpu_ratio > 0 && cpu.lacks(more.cpus * 1000, policy.cpu_ratio))
    return "would leave too few CPUs for the loss of one member (cluster.failover_reserve)";
  return {};
}

} // namespace troupe
