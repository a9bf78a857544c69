// Plans a rebalancing for hbal_bench.py. Reads from standard input: the budget of moves, the number of members, and
// each member's memory in MiB and CPUs; then each instance's member, memory in MiB and thousandths of a CPU.
// Prints the instance and the target of each move. Members and instances count from 0.

#include "scheduling/rebalance.hpp"

#include <iostream>

using namespace troupe;

int main() {
  rebalance_limits limits{.threshold = 1};
  cluster_model cluster{{.memory_ratio = 1}};
  uint32_t members = 0;
  std::cin >> limits.moves_max >> members;
  for (int64_t memory = 0, cpus = 0; cluster.members.size() < members && std::cin >> memory >> cpus;)
    cluster.members.push_back(
        {.id = static_cast<uint32_t>(cluster.members.size() + 1), .load = {{memory << 20}, {cpus * 1000}}});
  std::vector<movable_instance> instances;
  for (int64_t member = 0, memory = 0, cpu = 0; std::cin >> member >> memory >> cpu;) {
    instance_model one{.needs = {memory << 20}, .moves_live = true, .memory_used = memory << 20, .cpu_used = cpu};
    cluster.expect(one, static_cast<uint32_t>(member + 1));
    one.member = static_cast<uint32_t>(member + 1);
    cluster.member(one.member)->load.cpu.used += cpu;
    instances.push_back({one});
  }
  for (auto& move : plan_rebalance(cluster, instances, limits).moves)
    std::cout << move.instance << ' ' << move.to - 1 << '\n';
}
