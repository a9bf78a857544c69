#include "scheduling/cluster_model.hpp"

#include <algorithm>
#include <utility>

namespace troupe {

void reservation::add(const reservation& other, int times) {
  memory += times * other.memory;
  memory_percent += times * other.memory_percent;
  cpus += times * other.cpus;
  for (auto& [pool, size] : other.disks)
    if ((disks[pool] += times * size) == 0) disks.erase(pool);
}

int64_t reservation::disk_on(std::string_view pool) const {
  auto at = disks.find(pool);
  return at == disks.end() ? 0 : at->second;
}

void group_model::count(uint32_t member, int change) {
  if (change < 0 && !instances.contains(member)) return;
  if ((instances[member] += change) == 0) instances.erase(member);
}

const member_model* cluster_model::member(uint32_t id) const {
  auto at = std::ranges::lower_bound(members, id, {}, &member_model::id);
  return at == members.end() || at->id != id ? nullptr : &*at;
}

member_model* cluster_model::member(uint32_t id) { return const_cast<member_model*>(std::as_const(*this).member(id)); }

const group_model* cluster_model::group_of(const instance_model& instance) const {
  auto at = instance.group.empty() ? groups.end() : groups.find(instance.group);
  return at == groups.end() ? nullptr : &at->second;
}

void cluster_model::expect(const instance_model& instance, uint32_t on) {
  auto* target = member(on);
  if (!target) return;
  ++target->instances;
  target->reserved.add(instance.needs);
  target->load.memory.used += instance.memory_used;
  if (auto group = groups.find(instance.group); group != groups.end()) {
    group->second.count(instance.member, -1);
    group->second.count(on, 1);
  }
}

} // namespace troupe
