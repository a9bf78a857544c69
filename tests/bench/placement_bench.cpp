// Placement and rebalancing with their database reads, for 1,000 members and 50,000 instances. Prints one JSON object;
// its times are CPU time. Argument: a scratch directory.

#include "actors/cluster/rebalance_plans.hpp"
#include "tests/actors/cluster/placement_stage.hpp"

#include <cstdio>
#include <ctime>
#include <stdexcept>

using namespace troupe;
using stage = test::placement_stage;

namespace {

constexpr member_id member_count = 1000;
constexpr int64_t member_memory = int64_t{256} << 30;

void require(const outcome<void>& done) {
  if (!done) throw std::runtime_error{done.error().message};
}

/// The median and the maximum, in milliseconds.
template <class Work>
void measure(const char* name, size_t times, const char* after, Work work) {
  std::vector<double> taken;
  while (taken.size() < times) {
    auto begun = std::clock();
    work();
    taken.push_back(1e3 * static_cast<double>(std::clock() - begun) / CLOCKS_PER_SEC);
  }
  std::ranges::sort(taken);
  std::printf(R"("%s_ms": {"median": %.2f, "max": %.2f}%s)", name, taken[times / 2], taken.back(), after);
}

config_map config_in_group(const std::string& group) {
  return {{"limits.memory", "2GiB"}, {"limits.cpu", "1"}, {"cluster.rebalance", "restart"}, {"placement.group", group}};
}

// Members have 25 or 75 instances, of which five are in placement groups of 200 members.
std::map<member_id, load_record> fill_cluster(stage& cluster) {
  std::map<member_id, load_record> loads;
  for (member_id id = 1; id <= member_count; ++id) {
    std::vector<std::string> names;
    std::vector<troupe::write> writes;
    for (int i = 0; i < (id % 2 ? 25 : 75); ++i) {
      auto group = i < 5 ? "g" + std::to_string(i) + '-' + std::to_string(id / 200) : "";
      auto& name = names.emplace_back("c" + std::to_string(id) + '-' + std::to_string(i));
      if (!group.empty()) writes.push_back(stage::group(group, "spread", "strict"));
      writes.insert(writes.end(), {stage::instance(name, id, config_in_group(group)), stage::running(name, id)});
    }
    require(cluster.commit(std::move(writes)));
    loads[id] = stage::load_with(member_memory, names, int64_t{1} << 30);
  }
  require(cluster.db->checkpoint());
  return loads;
}

} // namespace

int main(int count, char** arguments) {
  if (count != 2) return std::fputs("usage: bench_placement DIRECTORY\n", stderr), 2;
  stage cluster{std::string{arguments[1]} + "/placement", member_count, member_memory};
  require(cluster.commit(
      {{table::config, "cluster.overcommit.memory", "1"}, {table::config, "cluster.failover_reserve", "true"}}));
  auto loads = fill_cluster(cluster);
  auto config = config_in_group("g0-1");
  auto post = message<schema::CreateInstance>::make([&](auto p) { fill(p.initConfig(4), config); });
  std::printf("{");
  measure("placement", 200, ", ", [&] {
    auto records = cluster.db->read();
    auto wish = post.read([&](auto p) { return wish_of(records, "default", p); });
    placer{records}.place({}, wish).and_then(&placement_result::chosen).value();
  });
  measure("leader_check", 200, ", ", [&] {
    batch launch{{}, {stage::instance("new", 1, config)}};
    require(keep_placement(launch, cluster.db->read()));
  });
  auto request = message<schema::RebalancePost>::make([](auto p) { p.setBatch(50); });
  measure("plan_of_50_moves", 3, "}\n", [&] {
    auto input =
        request.read([&](auto p) { return read_rebalance_input(cluster.db->read(), loads, p, now_seconds()); });
    if (plan_rebalancing(input).read([](auto plan) { return plan.getMoves().size(); }) != 50) std::abort();
  });
}
