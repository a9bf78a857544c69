#include "scheduling/local_search.hpp"

#include "tests/support/catch.hpp"

#include <cmath>
#include <map>
#include <optional>
#include <random>
#include <set>

using namespace troupe;

namespace {

using hosts_by_item = std::vector<uint32_t>;

search_progress for_steps(double most) {
  return [most](uint64_t steps) { return static_cast<double>(steps) / most; };
}

bool keeps_groups(const assignment_problem& problem, const hosts_by_item& hosts) {
  std::vector<std::set<uint32_t>> used(problem.groups.size()), zones = used, sites = used;
  std::vector<uint32_t> moves(problem.groups.size());
  for (size_t i = 0; i < hosts.size(); ++i) {
    auto group = problem.items[i].group;
    if (!used[group].insert(hosts[i]).second && problem.groups[group].is_exclusive) return false;
    zones[group].insert(problem.hosts[hosts[i]].zone);
    sites[group].insert(problem.hosts[hosts[i]].site);
    moves[group] += hosts[i] != problem.items[i].host;
  }
  for (size_t g = 0; g < problem.groups.size(); ++g) {
    if (zones[g].size() < problem.groups[g].zones_min || moves[g] > problem.groups[g].moves_max) return false;
    for (auto needed : problem.groups[g].needs)
      if (!std::ranges::includes(sites[needed], sites[g])) return false;
  }
  return true;
}

/// From the definitions; nullopt if a limit is exceeded.
std::optional<double> cost_of_host(const assignment_problem& problem, const hosts_by_item& hosts, uint32_t at) {
  auto& host = problem.hosts[at];
  double cost = 0;
  std::vector<double> free;
  for (size_t r = 0; r < problem.resources.size(); ++r) {
    auto& resource = problem.resources[r];
    int64_t use = 0, held = 0;
    for (size_t i = 0; i < hosts.size(); ++i) {
      if (hosts[i] == at) use += problem.items[i].demand[r];
      if (hosts[i] == at || (resource.is_transient && problem.items[i].host == at)) held += problem.items[i].demand[r];
    }
    if (held > host.limit[r]) return std::nullopt;
    auto surplus = static_cast<double>(use - host.target[r]);
    cost += resource.excess_weight * std::max(surplus, 0.0) +
            resource.variance_weight * surplus * surplus / static_cast<double>(host.capacity[r]);
    free.push_back(static_cast<double>(host.capacity[r] - use));
  }
  for (auto& one : problem.proportions)
    cost += one.weight * std::max(0.0, one.ratio * free[one.first] - free[one.second]);
  return cost;
}

std::optional<double> cost_of(const assignment_problem& problem, const hosts_by_item& hosts) {
  double cost = 0;
  uint32_t moves = 0, most = 0;
  std::map<uint32_t, uint32_t> by_group;
  for (uint32_t i = 0; i < hosts.size(); ++i) {
    auto& item = problem.items[i];
    if (hosts[i] == item.host) continue;
    if (!problem.allows(i, hosts[i]) || ++moves > problem.moves_max) return std::nullopt;
    cost += item.move_cost + problem.hosts[item.host].move_costs[hosts[i]];
    most = std::max(most, ++by_group[item.group]);
  }
  for (uint32_t at = 0; at < problem.hosts.size(); ++at) {
    auto its = cost_of_host(problem, hosts, at);
    if (!its) return std::nullopt;
    cost += *its;
  }
  return keeps_groups(problem, hosts) ? std::optional{cost + most * problem.group_move_weight} : std::nullopt;
}

hosts_by_item start_of(const assignment_problem& problem) {
  hosts_by_item out;
  for (auto& item : problem.items) out.push_back(item.host);
  return out;
}

// It has each constraint that holds at the start and that the dice choose.
assignment_problem random_problem(std::mt19937& dice, uint32_t hosts, uint32_t items) {
  auto below = [&](uint32_t end) { return static_cast<uint32_t>(dice() % end); };
  assignment_problem out{.resources = {{true, 10, 0}, {false, 3, 5}},
                         .groups = std::vector<assignment_problem::group>(1 + items / 2),
                         .proportions = {{0, 1, 1, 2}},
                         .group_move_weight = 4,
                         .moves_max = 1 + below(items),
                         .allows = [](uint32_t item, uint32_t host) { return (item + host) % 5 != 0; }};
  for (uint32_t at = 0; at < hosts; ++at) {
    auto& host = out.hosts.emplace_back(assignment_problem::host{{1 + below(90), 1 + below(90)}});
    host.zone = below(3);
    host.site = below(2);
    for (uint32_t to = 0; to < hosts; ++to) host.move_costs.push_back(static_cast<int32_t>(below(3)));
  }
  for (uint32_t i = 0; i < items; ++i) {
    auto& item =
        out.items.emplace_back(assignment_problem::item{{below(50), below(50)}, below(hosts), below(1 + items / 2), 1});
    for (size_t r = 0; r < 2; ++r) out.hosts[item.host].capacity[r] += item.demand[r];
  }
  for (auto& host : out.hosts) {
    host.limit = host.capacity;
    host.target = {host.capacity[0] / 2, host.capacity[1] / 2};
  }
  for (auto& group : out.groups) {
    group = {below(2) == 0, 1 + below(2), below(3), {below(1 + items / 2)}};
    if (!keeps_groups(out, start_of(out))) group.needs.clear();
    if (!keeps_groups(out, start_of(out))) group = {};
  }
  return out;
}

double optimal_cost(const assignment_problem& problem) {
  double best = HUGE_VAL;
  hosts_by_item hosts(problem.items.size());
  for (size_t digit = 0; digit < hosts.size();) {
    best = std::min(best, cost_of(problem, hosts).value_or(HUGE_VAL));
    for (digit = 0; digit < hosts.size() && ++hosts[digit] == problem.hosts.size(); ++digit) hosts[digit] = 0;
  }
  return best;
}

} // namespace

TEST_CASE("the solver's result is valid, has the cost that it reports, and is no worse than the start") {
  std::mt19937 dice{test_seed()};
  int improved = 0;
  for (int round = 0; round < 100; ++round) {
    auto problem = random_problem(dice, 1 + dice() % 10, 1 + dice() % 40);
    auto found = improve_assignment(problem, for_steps(20'000), dice());
    auto cost = cost_of(problem, found.hosts), start = cost_of(problem, start_of(problem));
    REQUIRE(cost);
    CHECK(std::abs(*cost - found.cost) < 1e-3);
    CHECK(*cost <= *start + 1e-3);
    improved += *cost < *start - 1;
  }
  CHECK(improved > 50);
}

TEST_CASE("the solver finds the optimum of small problems") {
  std::mt19937 dice{test_seed()};
  int optimal = 0;
  for (int round = 0; round < 30; ++round) {
    auto problem = random_problem(dice, 3, 6);
    optimal += improve_assignment(problem, for_steps(50'000), dice()).cost < optimal_cost(problem) + 1e-3;
  }
  CHECK(optimal >= 27);
}

TEST_CASE("full hosts exchange items only if the resource is not needed at both ends") {
  bool is_transient = GENERATE(false, true);
  assignment_problem problem{.resources = {{is_transient}, {false, 1}},
                             .hosts = {{{10, 10}, {10, 9}, {10, 10}}, {{10, 10}, {10, 1}, {10, 10}}},
                             .items = {{{10, 1}, 0}, {{10, 9}, 1}}};
  CHECK(improve_assignment(problem, for_steps(10'000)).hosts ==
        (is_transient ? hosts_by_item{0, 1} : hosts_by_item{1, 0}));
}
