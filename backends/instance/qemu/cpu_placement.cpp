#include "backends/instance/qemu/cpu_placement.hpp"

#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <map>

namespace troupe::qemu {
namespace {

cpu_placement place_pinned(const std::vector<int>& pinned, std::vector<host_cpu> cpus) {
  std::erase_if(cpus, [&](auto& cpu) { return std::ranges::count(pinned, cpu.id) == 0; });
  std::ranges::sort(cpus, {}, [](auto& cpu) { return std::tuple{cpu.node, cpu.core, cpu.id}; });
  cpu_placement out;
  std::map<int, unsigned> threads_of_core;
  for (auto& cpu : cpus) {
    if (out.nodes.empty() || out.nodes.back().host_node != cpu.node) out.nodes.push_back({cpu.node, 0});
    ++out.nodes.back().cpus;
    ++threads_of_core[cpu.core];
    out.allowed.push_back({cpu.id});
  }
  // A guest's cores all have the same number of threads.
  auto threads = threads_of_core.empty() ? 1 : threads_of_core.begin()->second;
  if (std::ranges::all_of(threads_of_core, [&](auto& core) { return core.second == threads; })) out.threads = threads;
  return out;
}

cpu_placement place_on_nodes(unsigned count, const std::vector<int>& nodes, const std::vector<host_cpu>& host) {
  std::map<int, std::vector<int>> cpus_of_node;
  for (auto& cpu : host)
    if (std::ranges::count(nodes, cpu.node) > 0) cpus_of_node[cpu.node].push_back(cpu.id);
  cpu_placement out;
  auto nodes_left = std::min(count, static_cast<unsigned>(cpus_of_node.size()));
  for (auto at = cpus_of_node.begin(); nodes_left > 0; ++at, --nodes_left) {
    auto share = (count + nodes_left - 1) / nodes_left;
    out.nodes.push_back({at->first, share});
    out.allowed.insert(out.allowed.end(), share, at->second);
    count -= share;
  }
  return out;
}

} // namespace

cpu_placement place_cpus(unsigned count, const std::vector<int>& pinned, const std::vector<int>& nodes,
                         const std::vector<host_cpu>& host) {
  return pinned.empty() ? place_on_nodes(count, nodes, host) : place_pinned(pinned, host);
}

} // namespace troupe::qemu
