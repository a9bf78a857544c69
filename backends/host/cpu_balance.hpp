#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace troupe {

struct host_cpu {
  int id = 0;
  int core = 0; // the lowest ID among the threads of its core
  int node = 0;
};

/// What an instance asks for, and what it has.
struct cpu_claim {
  size_t count = 0;            // of any CPUs; 0: exactly `cpus`, which never change
  std::vector<int> nodes = {}; // that they must be on; empty: any
  std::vector<int> cpus = {};
};

/// Spreads instances over CPUs. The load of a CPU is the number of instances that have it. Among equally loaded CPUs an
/// instance gets those of one NUMA node, and those of the least loaded cores.
class cpu_balance {
public:
  void set_usable(std::vector<host_cpu> cpus) { usable_ = std::move(cpus); }
  /// All of them if these nodes have none.
  std::vector<host_cpu> usable_on(const std::vector<int>& nodes) const;

  /// The best CPUs for a claim that is not counted; it keeps those of its `cpus` that are as good as any.
  std::vector<int> choose(const cpu_claim& claim) const;
  void add(const std::string& key, const cpu_claim& claim);
  /// Returns an empty claim if there was none.
  cpu_claim remove(const std::string& key);
  const cpu_claim* find(const std::string& key) const;

  /// Moves instances until none has a CPU with two more instances than one that it could have. `move` may refuse.
  void rebalance(const std::function<bool(const std::string& key, const cpu_claim& claim)>& move);

private:
  size_t load_of(int cpu) const { return loads_.contains(cpu) ? loads_.at(cpu) : 0; }
  std::vector<int> least_loaded(std::vector<host_cpu> among, const cpu_claim& claim) const;
  std::string find_misplaced(const std::set<std::string>& except) const;

  std::vector<host_cpu> usable_;
  std::map<std::string, cpu_claim> claims_;
  std::map<int, size_t> loads_;
  std::map<std::vector<int>, std::map<int, std::set<std::string>>> movable_; // by `nodes`, then by CPU
};

} // namespace troupe
