#include "scheduling/rebalance.hpp"

#include "scheduling/local_search.hpp"
#include "scheduling/rating.hpp"

#include <algorithm>
#include <cmath>
#include <set>
#include <tuple>
#include <utility>

namespace troupe {
namespace {

constexpr size_t load_count = std::tuple_size_v<member_loads>;
using load_amounts = std::array<int64_t, load_count>;
constexpr const char* load_names[load_count] = {"Memory use", "CPU use", "Reserved memory"};

// A move must gain as much as moving this share of a member, in percent, across a gap as wide as the threshold.
constexpr double live_move_worth = 0.25, restart_worth = 1;

/// A step takes 0.1 to 0.4 µs.
uint64_t search_steps(const assignment_problem& problem) {
  uint64_t choices = problem.items.size() * problem.hosts.size();
  uint64_t most = std::min<uint64_t>(1'000'000 + uint64_t{50'000} * problem.moves_max, 10'000'000);
  return std::clamp<uint64_t>(200 * choices, 100'000, most);
}

/// The loads of the members that take part, which are the solver's hosts.
class load_table {
public:
  explicit load_table(const cluster_model& cluster) {
    for (size_t i = 0; auto& one : cluster.members) {
      if (auto& load = one.load; one.is_available && load.is_known()) {
        host_of_.emplace(one.id, static_cast<uint32_t>(hosts_.size()));
        hosts_.push_back({i,
                          {load.memory.total, load.cpu.total, load.memory.total},
                          {load.memory.used, load.cpu.used, one.reserved.memory_on(load.memory.total)}});
        for (size_t r = 0; r < load_count; ++r) {
          total_[r] += static_cast<double>(hosts_.back().capacity[r]);
          used_[r] += static_cast<double>(hosts_.back().use[r]);
        }
      }
      ++i;
    }
  }

  struct host {
    size_t index; // in cluster_model::members
    load_amounts capacity, use;
  };
  const std::vector<host>& hosts() const { return hosts_; }
  bool has(uint32_t member) const { return host_of_.contains(member); }
  uint32_t host_of(uint32_t member) const { return host_of_.at(member); }

  double mean(size_t r) const { return used_[r] / total_[r]; }
  /// Turns (use - mean use)² / capacity into the host's part of the variance.
  double weight(size_t r) const { return 1e4 / total_[r] / load_count; }
  double percent(uint32_t at, size_t r) const {
    return 100 * static_cast<double>(hosts_[at].use[r]) / static_cast<double>(hosts_[at].capacity[r]);
  }
  member_loads loads(uint32_t at) const { return {percent(at, 0), percent(at, 1), percent(at, 2)}; }

  load_amounts demand(const instance_model& instance) const {
    return {instance.memory_used, instance.cpu_used,
            instance.needs.memory_on(hosts_[host_of(instance.member)].capacity[0])};
  }

  double imbalance() const {
    double sum = 0;
    for (auto& one : hosts_)
      for (size_t r = 0; r < load_count; ++r) sum += variance(one, r, 0);
    return std::sqrt(sum);
  }

  /// By how much the move lowers the variance of each load.
  member_loads gains(const instance_model& instance, uint32_t to) const {
    auto &source = hosts_[host_of(instance.member)], &target = hosts_[to];
    auto amounts = demand(instance);
    member_loads out;
    for (size_t r = 0; r < load_count; ++r)
      out[r] = variance(source, r, 0) + variance(target, r, 0) - variance(source, r, -amounts[r]) -
               variance(target, r, amounts[r]);
    return out;
  }

  void move(const instance_model& instance, uint32_t to) {
    auto amounts = demand(instance);
    for (size_t r = 0; r < load_count; ++r) {
      hosts_[host_of(instance.member)].use[r] -= amounts[r];
      hosts_[to].use[r] += amounts[r];
    }
  }

  bool has_gap_above(double threshold) const {
    for (size_t r = 0; r < load_count; ++r) {
      double least = HUGE_VAL, most = -HUGE_VAL;
      for (uint32_t at = 0; at < hosts_.size(); ++at) {
        least = std::min(least, percent(at, r));
        most = std::max(most, percent(at, r));
      }
      if (most - least > threshold) return true;
    }
    return false;
  }

private:
  double variance(const host& one, size_t r, int64_t more) const {
    auto capacity = static_cast<double>(one.capacity[r]);
    double deviation = static_cast<double>(one.use[r] + more) - mean(r) * capacity;
    return weight(r) * deviation * deviation / capacity;
  }

  std::vector<host> hosts_;
  std::map<uint32_t, uint32_t> host_of_;
  member_loads total_{}, used_{};
};

struct candidate_move {
  size_t instance;
  uint32_t host;
};

// At most one instance of each placement group moves, so the rules hold for the moves in any order.
class rebalancer {
public:
  rebalancer(cluster_model cluster, std::span<const movable_instance> instances, const rebalance_limits& limits)
      : cluster_{std::move(cluster)}, instances_{instances}, limits_{limits}, loads_{cluster_},
        has_moved_(instances.size()) {}

  rebalance_plan plan() {
    plan_.imbalance_before = plan_.imbalance_after = loads_.imbalance();
    for (uint32_t host = 0; host < loads_.hosts().size(); ++host)
      plan_.members.push_back({member_at(host).id, loads_.loads(host), {}});
    repair_rules();
    if (moves_left() > 0 && loads_.has_gap_above(limits_.threshold)) add_best_first(search());
    for (uint32_t host = 0; auto& one : plan_.members) one.after = loads_.loads(host++);
    return std::move(plan_);
  }

private:
  const member_model& member_at(uint32_t host) const { return cluster_.members[loads_.hosts()[host].index]; }
  const instance_model& model(size_t instance) const { return instances_[instance].model; }
  uint32_t moves_left() const { return limits_.moves_max - static_cast<uint32_t>(plan_.moves.size()); }

  bool may_leave(size_t instance) const {
    return !has_moved_[instance] && loads_.has(model(instance).member) &&
           !moved_groups_.contains(model(instance).group);
  }
  rule_distance present_distance(size_t instance) const {
    return distance_from_rules(cluster_, model(instance), *cluster_.member(model(instance).member));
  }

  /// The distance from the instance's rules on that host; nullopt if it cannot go there.
  std::optional<rule_distance> distance_at(size_t instance, uint32_t host) const {
    auto& [it, eligible] = instances_[instance];
    auto& target = member_at(host);
    if (target.id == it.member || (eligible && !(*eligible)[loads_.hosts()[host].index])) return std::nullopt;
    auto distance = distance_from_rules(cluster_, it, target);
    bool fits = distance.is_allowed() && refusal_by_ratios(cluster_.policy, target, it.needs).empty() &&
                drawback_of(cluster_, it, target) <= drawback::overcommitted;
    return fits ? std::optional{distance} : std::nullopt;
  }
  bool keeps_rules(size_t instance, uint32_t host) const {
    auto distance = distance_at(instance, host);
    return distance && *distance <= present_distance(instance);
  }

  double gain_of(candidate_move move) const {
    auto gains = loads_.gains(model(move.instance), move.host);
    return gains[0] + gains[1] + gains[2];
  }

  void add(candidate_move move, std::string reason) {
    auto& it = model(move.instance);
    cluster_.expect(it, member_at(move.host).id);
    loads_.move(it, move.host);
    has_moved_[move.instance] = true;
    if (!it.group.empty()) moved_groups_.insert(it.group);
    double before = std::exchange(plan_.imbalance_after, loads_.imbalance());
    plan_.moves.push_back({move.instance, member_at(move.host).id, std::move(reason), before - plan_.imbalance_after});
  }

  // ---- rules

  void repair_rules() {
    for (bool is_allowed : {false, true}) // strict rules first
      for (size_t instance = 0; instance < instances_.size() && moves_left() > 0; ++instance) {
        if (!may_leave(instance)) continue;
        auto now = present_distance(instance);
        if (now != rule_distance{} && now.is_allowed() == is_allowed) repair(instance, now);
      }
  }

  void repair(size_t instance, const rule_distance& now) {
    std::optional<std::tuple<rule_distance, double, uint32_t>> best; // with the loss of balance, and the host
    for (uint32_t host = 0; host < loads_.hosts().size(); ++host)
      if (auto distance = distance_at(instance, host); distance && (*distance < now || !now.is_allowed()))
        if (std::tuple one{*distance, -gain_of({instance, host}), host}; !best || one < *best) best = one;
    if (!best) return;
    auto& it = model(instance);
    auto repaired = now;
    repaired.is_excluded = now.is_excluded && !std::get<0>(*best).is_excluded;
    add({instance, std::get<2>(*best)},
        cluster_.member(it.member)->name + ' ' + describe_distance(cluster_, it, repaired));
  }

  // ---- balance

  /// Whether the instance adds to a load in which its host exceeds the other by more than the threshold.
  bool narrows_gap(const assignment_problem::item& item, uint32_t to) const {
    for (size_t r = 0; r < load_count; ++r)
      if (item.demand[r] > 0 && loads_.percent(item.host, r) - loads_.percent(to, r) > limits_.threshold) return true;
    return false;
  }

  assignment_problem::host host_in_problem(uint32_t host) const {
    constexpr int64_t unlimited = INT64_MAX / 2;
    auto &capacity = loads_.hosts()[host].capacity, &use = loads_.hosts()[host].use;
    auto scaled = [&](size_t r, double by) { return static_cast<int64_t>(static_cast<double>(capacity[r]) * by); };
    auto ratio = cluster_.policy.memory_ratio;
    return {.capacity = {capacity.begin(), capacity.end()},
            .target = {scaled(0, loads_.mean(0)), scaled(1, loads_.mean(1)), scaled(2, loads_.mean(2))},
            .limit = {capacity[0], unlimited, ratio > 0 ? scaled(2, ratio) : unlimited},
            .background = {use.begin(), use.end()}};
  }

  /// `indexes` gets the instance of each item.
  assignment_problem make_problem(std::vector<size_t>& indexes) const {
    assignment_problem out{.moves_max = moves_left()};
    for (size_t r = 0; r < load_count; ++r) out.resources.push_back({true, 0, loads_.weight(r)});
    for (uint32_t host = 0; host < loads_.hosts().size(); ++host) out.hosts.push_back(host_in_problem(host));
    double cost_per_worth = 2 * limits_.threshold / static_cast<double>(load_count * out.hosts.size());
    std::map<std::string_view, uint32_t> groups;
    for (size_t instance = 0; instance < instances_.size(); ++instance) {
      if (!may_leave(instance)) continue;
      auto& it = model(instance);
      auto demand = loads_.demand(it);
      auto& item = out.items.emplace_back(
          assignment_problem::item{.demand = {demand.begin(), demand.end()},
                                   .host = loads_.host_of(it.member),
                                   .move_cost = cost_per_worth * (it.moves_live ? live_move_worth : restart_worth)});
      if (!it.group.empty()) item.group = groups.emplace(it.group, groups.size()).first->second;
      for (size_t r = 0; r < load_count; ++r) out.hosts[item.host].background[r] -= demand[r];
      indexes.push_back(instance);
    }
    out.groups.assign(groups.size(), {.moves_max = 1});
    return out;
  }

  std::vector<candidate_move> search() const {
    std::vector<size_t> indexes;
    auto problem = make_problem(indexes);
    problem.allows = [&](uint32_t item, uint32_t host) {
      return narrows_gap(problem.items[item], host) && keeps_rules(indexes[item], host);
    };
    auto steps = search_steps(problem);
    auto found = improve_assignment(
        problem, [&](uint64_t done) { return static_cast<double>(done) / static_cast<double>(steps); });
    std::vector<candidate_move> out;
    for (size_t item = 0; item < indexes.size(); ++item)
      if (found.hosts[item] != problem.items[item].host) out.push_back({indexes[item], found.hosts[item]});
    return out;
  }

  std::string reason_for(candidate_move move) const {
    auto& it = model(move.instance);
    auto gains = loads_.gains(it, move.host);
    auto r = static_cast<size_t>(std::ranges::max_element(gains) - gains.begin());
    auto load_at = [&](uint32_t host) {
      return std::to_string(std::lround(loads_.percent(host, r))) + "% on " + member_at(host).name;
    };
    return load_names[r] + (" is " + load_at(loads_.host_of(it.member))) + " and " + load_at(move.host);
  }

  // The solver knows only memory. Moves that together exceed another limit are left out here.
  void add_best_first(std::vector<candidate_move> moves) {
    while (!moves.empty()) {
      auto best = std::ranges::max_element(moves, {}, [&](auto move) { return gain_of(move); });
      if (gain_of(*best) <= 0) return;
      if (keeps_rules(best->instance, best->host)) add(*best, reason_for(*best));
      moves.erase(best);
    }
  }

  cluster_model cluster_;
  std::span<const movable_instance> instances_;
  rebalance_limits limits_;
  load_table loads_;
  std::vector<bool> has_moved_;
  std::set<std::string_view> moved_groups_;
  rebalance_plan plan_;
};

} // namespace

rebalance_plan plan_rebalance(cluster_model cluster, std::span<const movable_instance> instances,
                              const rebalance_limits& limits) {
  return rebalancer{std::move(cluster), instances, limits}.plan();
}

} // namespace troupe
