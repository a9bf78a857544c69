#include "backends/host/cpu_balance.hpp"

#include <algorithm>

namespace troupe {

std::vector<host_cpu> cpu_balance::usable_on(const std::vector<int>& nodes) const {
  auto out = usable_;
  std::erase_if(out, [&](auto& cpu) { return std::ranges::count(nodes, cpu.node) == 0; });
  return out.empty() ? usable_ : out;
}

std::vector<int> cpu_balance::least_loaded(std::vector<host_cpu> among, const cpu_claim& claim) const {
  std::map<int, size_t> cores;
  for (const auto& cpu : usable_) cores[cpu.core] += load_of(cpu.id);
  std::vector<int> out;
  while (out.size() < claim.count && !among.empty()) {
    auto best = std::ranges::min_element(among, {}, [&](const host_cpu& cpu) {
      return std::tuple{load_of(cpu.id), !std::ranges::binary_search(claim.cpus, cpu.id), cores[cpu.core], cpu.node};
    });
    ++cores[best->core];
    out.push_back(best->id);
    among.erase(best);
  }
  std::ranges::sort(out);
  return out;
}

std::vector<int> cpu_balance::choose(const cpu_claim& claim) const {
  auto allowed = usable_on(claim.nodes);
  auto cost_of = [&](const std::vector<int>& cpus, const std::vector<host_cpu>& among) {
    size_t load = 0, added = 0, neighbours = 0;
    for (int cpu : cpus) {
      load += load_of(cpu);
      added += std::ranges::binary_search(claim.cpus, cpu) ? 0 : 1;
    }
    for (const auto& cpu : among) neighbours += load_of(cpu.id);
    return std::tuple{load, among.size() == allowed.size(), added, neighbours};
  };
  auto best = least_loaded(allowed, claim);
  auto lowest = cost_of(best, allowed);
  std::map<int, std::vector<host_cpu>> nodes;
  for (const auto& cpu : allowed) nodes[cpu.node].push_back(cpu);
  for (const auto& [node, cpus] : nodes) {
    auto within = least_loaded(cpus, claim);
    if (auto cost = cost_of(within, cpus); within.size() == best.size() && cost < lowest)
      std::tie(best, lowest) = std::tie(within, cost);
  }
  return best;
}

void cpu_balance::add(const std::string& key, const cpu_claim& claim) {
  remove(key);
  claims_[key] = claim;
  for (int cpu : claim.cpus) {
    ++loads_[cpu];
    if (claim.count > 0) movable_[claim.nodes][cpu].insert(key);
  }
}

cpu_claim cpu_balance::remove(const std::string& key) {
  auto found = claims_.extract(key);
  if (!found) return {};
  auto& claim = found.mapped();
  auto& alike = movable_[claim.nodes];
  for (int cpu : claim.cpus) {
    --loads_[cpu];
    alike[cpu].erase(key);
    if (alike[cpu].empty()) alike.erase(cpu);
  }
  if (alike.empty()) movable_.erase(claim.nodes);
  return claim;
}

const cpu_claim* cpu_balance::find(const std::string& key) const {
  return claims_.contains(key) ? &claims_.at(key) : nullptr;
}

// On a balanced host this looks at no instance.
std::string cpu_balance::find_misplaced(const std::set<std::string>& except) const {
  for (const auto& [nodes, users] : movable_) {
    std::multimap<size_t, int> by_load;
    for (const auto& cpu : usable_on(nodes)) by_load.emplace(load_of(cpu.id), cpu.id);
    for (const auto& [cpu, keys] : users)
      for (auto idle = by_load.begin(); idle != by_load.end() && idle->first + 2 <= load_of(cpu); ++idle)
        for (const auto& key : keys)
          if (!except.contains(key) && !std::ranges::binary_search(claims_.at(key).cpus, idle->second)) return key;
  }
  return {};
}

// It ends, because each move lowers the sum of the squared loads.
void cpu_balance::rebalance(const std::function<bool(const std::string& key, const cpu_claim& claim)>& move) {
  std::set<std::string> refused;
  for (std::string key; !(key = find_misplaced(refused)).empty();) {
    auto former = remove(key), claim = former;
    claim.cpus = choose(claim);
    if (!move(key, claim)) refused.insert(key);
    add(key, refused.contains(key) ? former : claim);
  }
}

} // namespace troupe
