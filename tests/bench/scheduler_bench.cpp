// A day of a simulated cluster with 1,000 members and 50,000 instances, placed and rebalanced by the product's
// functions. Prints one JSON object; its times are CPU time. Argument: a scratch directory (not used).

#include "tests/scheduling/simulated_cluster.hpp"

#include <cmath>
#include <cstdio>
#include <ctime>
#include <numbers>

using namespace troupe;

namespace {

constexpr uint32_t member_count = 1000;
constexpr size_t instance_count = 50'000, turnover = 100; // instances that are replaced in each round
constexpr int round_minutes = 15, day_minutes = 24 * 60, outage_minutes = 120;
constexpr rebalance_limits limits{50, 20};

double cpu_seconds() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) / 1e9;
}

struct simulated_day {
  test::simulated_cluster cluster{1};
  std::vector<double> placement_seconds, plan_seconds;
  std::map<uint64_t, std::pair<int, uint32_t>> last_moves; // by instance: the minute, and the member that it left
  size_t moves = 0, reversed = 0, moved_again = 0, broken = 0, refused = 0, lost = 0;
  double imbalance_sum = 0;

  void fill() {
    while (cluster.instances.size() < instance_count)
      for (auto& instance : cluster.new_application()) {
        auto begun = cpu_seconds();
        auto member = cluster.choose(instance);
        placement_seconds.push_back(cpu_seconds() - begun);
        member != 0 ? cluster.add(instance, member) : void(++refused);
      }
  }

  void replace_instances() {
    for (size_t i = 0; i < turnover; ++i)
      if (auto one = cluster.instances.lower_bound(cluster.dice() % cluster.next_number);
          one != cluster.instances.end())
        cluster.remove(one->first);
    fill();
  }

  // Each instance has a mean load and a daily peak of its own, noise, and now and then a busy hour. Memory drifts.
  void change_loads(int minute) {
    for (auto& [number, it] : cluster.instances) {
      std::minstd_rand traits{static_cast<uint32_t>(number * 2654435761U)};
      auto mean = 0.02 + 0.25 * static_cast<double>(traits() % 1000) / 1000, peak = static_cast<double>(traits() % 720);
      bool is_busy = (static_cast<uint64_t>(minute) + traits()) / 60 % 50 == 0;
      auto daily = 1 + 0.8 * std::cos(2 * std::numbers::pi * (minute - peak) / day_minutes);
      auto cpu = is_busy ? 1 : mean * daily * cluster.between(0.7, 1.3);
      auto memory = static_cast<int64_t>(static_cast<double>(it.memory_used) * cluster.between(0.97, 1.03));
      cluster.set_usage(it, std::min(memory, it.needs.memory), std::lround(cpu * 1000) * it.needs.cpus);
    }
  }

  // One member at a time is lost, and comes back empty.
  void replace_lost_member() {
    for (auto& one : cluster.model.members) one.is_available = true;
    lost += cluster.vacate(1 + static_cast<uint32_t>(cluster.dice() % member_count));
  }

  void rebalance(int minute, int cooldown) {
    auto begun = cpu_seconds();
    auto plan = cluster.plan(limits, [&](uint64_t number) {
      auto last = last_moves.find(number);
      return cooldown >= 0 && (last == last_moves.end() || minute - last->second.first >= cooldown);
    });
    plan_seconds.push_back(cpu_seconds() - begun);
    broken += cluster.overfull_targets(plan);
    for (auto& one : plan.moves) {
      if (auto last = last_moves.find(one.instance); last != last_moves.end() && minute - last->second.first <= 60) {
        ++moved_again;
        reversed += last->second.second == one.to;
      }
      last_moves[one.instance] = {minute, cluster.instances.at(one.instance).member};
      cluster.move(one.instance, one.to);
    }
    moves += plan.moves.size();
    imbalance_sum += plan.imbalance_after;
  }

  /// `cooldown`: in minutes; negative: no instance may move.
  void run(const char* name, int cooldown) {
    for (int minute = 0; minute < day_minutes; minute += round_minutes) {
      replace_instances();
      change_loads(minute);
      if (minute % outage_minutes == 0) replace_lost_member();
      broken += cluster.broken_rules();
      rebalance(minute, cooldown);
      broken += cluster.broken_rules();
    }
    std::ranges::sort(placement_seconds);
    std::printf(R"("%s": {"placements": %zu, "placement_median_ms": %.3f, "placement_max_ms": %.3f, "refused": %zu, )"
                R"("not_failed_over": %zu, "plan_max_s": %.2f, "moves": %zu, "reversed_within_an_hour": %zu, )"
                R"("moved_again_within_an_hour": %zu, "rules_broken": %zu, "mean_imbalance": %.2f})",
                name, placement_seconds.size(), 1e3 * placement_seconds[placement_seconds.size() / 2],
                1e3 * placement_seconds.back(), refused, lost, std::ranges::max(plan_seconds), moves, reversed,
                moved_again, broken, imbalance_sum / static_cast<double>(plan_seconds.size()));
    std::fflush(stdout);
  }
};

} // namespace

int main() {
  simulated_day start;
  start.cluster.add_members(member_count, 192 * test::gib);
  start.cluster.model.policy = {.memory_ratio = 1, .cpu_ratio = 4, .has_failover_reserve = true};
  start.fill();
  const char* separator = "{";
  for (auto [name, cooldown] : {std::pair{"no_rebalancing", -1}, {"cooldown_6_hours", 360}, {"no_cooldown", 0}}) {
    std::printf("%s", std::exchange(separator, ",\n"));
    simulated_day{start}.run(name, cooldown);
  }
  std::puts("}");
}
