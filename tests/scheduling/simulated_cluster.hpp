#pragma once

// A cluster that exists only as numbers. It places and moves instances with the product's functions, and checks the
// rules with its own.

#include "scheduling/rating.hpp"
#include "scheduling/rebalance.hpp"

#include <algorithm>
#include <random>
#include <set>
#include <utility>

namespace troupe::test {

inline constexpr int64_t gib = int64_t{1} << 30;

struct simulated_cluster {
  explicit simulated_cluster(uint64_t seed) : dice{seed} {}

  std::mt19937_64 dice;
  cluster_model model;
  std::map<uint64_t, instance_model> instances; // by a number that is never reused
  uint64_t next_number = 0;

  double between(double least, double most) { return std::uniform_real_distribution{least, most}(dice); }

  /// Members of one, two and four times that memory. Every fourth is in the cluster group "fast".
  void add_members(uint32_t count, int64_t memory) {
    for (uint32_t id = 1; id <= count; ++id) {
      auto& one =
          model.members.emplace_back(member_model{id, "m" + std::to_string(id), {id % 4 == 0 ? "fast" : "default"}});
      one.load.memory.total = memory << id % 3;
      one.load.cpu.total = one.load.memory.total / gib * 125;
    }
  }

  /// The instances of one application. Some applications have a placement group or a member rule.
  std::vector<instance_model> new_application() {
    int64_t memory = gib << dice() % 5;
    instance_model one{.needs = {.memory = memory, .cpus = std::max<int64_t>(1, memory / gib / 2)},
                       .moves_live = dice() % 4 > 0};
    one.memory_used = static_cast<int64_t>(static_cast<double>(memory) * between(0.3, 0.9));
    one.cpu_used = static_cast<int64_t>(static_cast<double>(one.needs.cpus) * between(10, 300));
    if (dice() % 10 == 0) {
      one.members = {dice() % 2 ? "@fast" : "!@fast"};
      one.has_strict_members = dice() % 2;
    }
    if (dice() % 10 > 0) return {one};
    one.group = "g" + std::to_string(model.groups.size());
    model.groups[one.group] = {one.group, dice() % 3 > 0, dice() % 2 > 0};
    return std::vector(2 + dice() % 4, one);
  }

  /// The member that the product chooses, or 0.
  uint32_t choose(const instance_model& instance) const {
    auto ratings = rate_members(model, instance);
    auto* best = best_rated(ratings);
    return best ? best->member : 0;
  }

  void add(instance_model instance, uint32_t member) {
    instance.member = member;
    count(instances[next_number++] = std::move(instance), 1);
  }
  void remove(uint64_t number) {
    count(instances.at(number), -1);
    instances.erase(number);
  }
  void move(uint64_t number, uint32_t to) {
    auto& it = instances.at(number);
    count(it, -1);
    it.member = to;
    count(it, 1);
  }
  void set_usage(instance_model& instance, int64_t memory, int64_t cpu) {
    auto& load = model.member(instance.member)->load;
    load.memory.used += memory - std::exchange(instance.memory_used, memory);
    load.cpu.used += cpu - std::exchange(instance.cpu_used, cpu);
  }

  /// As an evacuation or a failover. Instances that no member takes are deleted; returns their number.
  size_t vacate(uint32_t member) {
    model.member(member)->is_available = false;
    std::vector<uint64_t> homeless;
    for (auto& [number, it] : instances) {
      if (it.member != member) continue;
      auto to = choose(it);
      to != 0 ? move(number, to) : homeless.push_back(number);
    }
    for (auto number : homeless) remove(number);
    return homeless.size();
  }

  /// In the result, `move::instance` is the instance's number.
  template <class MayMove>
  rebalance_plan plan(const rebalance_limits& limits, MayMove may_move) const {
    std::vector<movable_instance> movable;
    std::vector<uint64_t> numbers;
    for (auto& [number, it] : instances) {
      if (!may_move(number)) continue;
      movable.push_back({it});
      numbers.push_back(number);
    }
    auto out = plan_rebalance(model, movable, limits);
    for (auto& one : out.moves) one.instance = numbers[one.instance];
    return out;
  }

  /// The members that would exceed their memory or its ratio if all the moves ran at once.
  size_t overfull_targets(const rebalance_plan& plan) const {
    std::map<uint32_t, std::pair<int64_t, int64_t>> arriving; // used and reserved
    for (auto& one : plan.moves) {
      arriving[one.to].first += instances.at(one.instance).memory_used;
      arriving[one.to].second += instances.at(one.instance).needs.memory;
    }
    return static_cast<size_t>(std::ranges::count_if(arriving, [&](auto& entry) {
      auto& member = *model.member(entry.first);
      return member.load.memory.used + entry.second.first > member.load.memory.total ||
             exceeds_ratio(member, member.reserved.memory + entry.second.second);
    }));
  }

  /// Counts the strict rules and the memory ratios that are broken, from the instances alone.
  size_t broken_rules() const {
    size_t broken = 0;
    std::map<std::string_view, std::vector<uint32_t>> by_group;
    std::map<uint32_t, int64_t> reserved;
    for (auto& [number, it] : instances) {
      reserved[it.member] += it.needs.memory;
      if (!it.group.empty() && model.groups.at(it.group).is_strict) by_group[it.group].push_back(it.member);
      if (!it.members.empty() && it.has_strict_members) broken += (it.members[0] == "@fast") != (it.member % 4 == 0);
    }
    for (auto& [name, members] : by_group)
      broken += std::set(members.begin(), members.end()).size() !=
                (model.groups.find(name)->second.is_spread ? members.size() : 1);
    for (auto [id, memory] : reserved) broken += exceeds_ratio(*model.member(id), memory);
    return broken;
  }

private:
  bool exceeds_ratio(const member_model& member, int64_t reserved) const {
    auto ratio = model.policy.memory_ratio;
    return ratio > 0 && static_cast<double>(reserved) > ratio * static_cast<double>(member.load.memory.total);
  }

  void count(const instance_model& instance, int sign) {
    auto& member = *model.member(instance.member);
    member.instances += sign;
    member.reserved.add(instance.needs, sign);
    member.load.memory.used += sign * instance.memory_used;
    member.load.cpu.used += sign * instance.cpu_used;
    if (!instance.group.empty()) model.groups.at(instance.group).count(instance.member, sign);
  }
};

} // namespace troupe::test
