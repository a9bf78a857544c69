#include "tests/scheduling/simulated_cluster.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;
using test::gib;
using test::simulated_cluster;

namespace {

constexpr auto all_may_move = [](uint64_t) { return true; };

// Some members join after the instances were placed.
simulated_cluster lopsided_cluster(uint64_t seed) {
  simulated_cluster out{seed};
  out.add_members(4 + static_cast<uint32_t>(out.dice() % 6), 32 * gib);
  out.model.policy = {.memory_ratio = 1};
  for (auto& one : out.model.members) one.is_available = one.id == 1 || out.dice() % 3 > 0;
  for (size_t i = 0; i < 6 * out.model.members.size(); ++i)
    for (auto& instance : out.new_application())
      if (auto member = out.choose(instance)) out.add(instance, member);
  for (auto& one : out.model.members) one.is_available = true;
  return out;
}

simulated_cluster two_members() {
  simulated_cluster out{0};
  out.model.members = {{.id = 1, .name = "m1", .load = {{100 * gib, 0}, {8000, 0}}},
                       {.id = 2, .name = "m2", .load = {{100 * gib, 0}, {8000, 0}}}};
  return out;
}

} // namespace

TEST_CASE("the moves of a plan keep the budget, fit all at once, and obey the rules in any order") {
  std::mt19937_64 dice{test_seed()};
  size_t moves = 0;
  for (int round = 0; round < 25; ++round) {
    auto cluster = lopsided_cluster(dice());
    REQUIRE(cluster.broken_rules() == 0);
    rebalance_limits limits{1 + static_cast<uint32_t>(dice() % 12), 10};
    auto plan = cluster.plan(limits, [](uint64_t number) { return number % 5 != 0; });
    CHECK(plan.moves.size() <= limits.moves_max);
    CHECK(cluster.overfull_targets(plan) == 0);
    std::ranges::shuffle(plan.moves, dice);
    double gains = 0;
    for (auto& one : plan.moves) {
      CHECK(one.instance % 5 != 0);
      CHECK((one.gain > 0 || one.reason.find("placement") != std::string::npos));
      cluster.move(one.instance, one.to);
      REQUIRE(cluster.broken_rules() == 0);
      gains += one.gain;
    }
    auto measured = cluster.plan(limits, [](uint64_t) { return false; }).imbalance_before;
    CHECK(std::abs(measured - plan.imbalance_after) < 1e-6);
    CHECK(std::abs(plan.imbalance_before - gains - measured) < 1e-6);
    moves += plan.moves.size();
  }
  CHECK(moves > 50);
}

TEST_CASE("repeated rebalancing of a constant load comes to rest") {
  std::mt19937_64 dice{test_seed()};
  for (int round = 0; round < 3; ++round) {
    auto cluster = lopsided_cluster(dice());
    for (size_t plans = 0;; ++plans) {
      auto plan = cluster.plan({5, 10}, all_may_move);
      if (plan.moves.empty()) break;
      REQUIRE(plans < cluster.instances.size());
      for (auto& one : plan.moves) cluster.move(one.instance, one.to);
    }
  }
}

TEST_CASE("evacuations break no rule") {
  std::mt19937_64 dice{test_seed()};
  for (int round = 0; round < 50; ++round) {
    auto cluster = lopsided_cluster(dice());
    cluster.vacate(1);
    CHECK(cluster.model.member(1)->instances == 0);
    CHECK(cluster.broken_rules() == 0);
  }
}

TEST_CASE("a budget of one move is spent on the best one, and only above the threshold") {
  auto cluster = two_members();
  for (int64_t size : {5, 30, 15, 10}) cluster.add({.moves_live = true, .memory_used = size * gib}, 1);
  auto plan = cluster.plan({1, 20}, all_may_move);
  REQUIRE(plan.moves.size() == 1);
  CHECK(plan.moves[0].instance == 1);
  CHECK(plan.moves[0].reason == "Memory use is 60% on m1 and 0% on m2");
  CHECK(plan.imbalance_after < 1e-6);
  CHECK(cluster.plan({1, 61}, all_may_move).moves.empty());
}

TEST_CASE("no move only swaps the loads of two members, or goes where the instance cannot run") {
  auto cluster = two_members();
  cluster.add({.moves_live = true, .cpu_used = 3000}, 1);
  CHECK(cluster.plan({5, 20}, all_may_move).moves.empty());
  cluster.add({.moves_live = true, .cpu_used = 3000}, 1);
  CHECK(cluster.plan({5, 20}, all_may_move).moves.size() == 1);
  std::vector<movable_instance> unequipped{{cluster.instances.at(0), std::make_shared<std::vector<bool>>(2, false)}};
  CHECK(plan_rebalance(cluster.model, unequipped, {5, 20}).moves.empty());
  cluster.model.member(1)->load.cpu_features = "avx";
  CHECK(cluster.plan({5, 20}, all_may_move).moves.empty());
}

TEST_CASE("instances return to their rules although the loads are even") {
  auto cluster = two_members();
  cluster.model.groups["g"] = {"g", true, GENERATE(false, true)};
  cluster.add({.group = "g"}, 1);
  cluster.add({.group = "g"}, 1);
  cluster.add({.members = {"m1"}, .has_strict_members = false}, 2);
  auto plan = cluster.plan({5, 20}, all_may_move);
  REQUIRE(plan.moves.size() == 2);
  CHECK(plan.moves[0].reason == "m1 has another instance of placement group \"g\"");
  CHECK(plan.moves[1].reason == "m2 is excluded by placement.members");
}
