#pragma once

#include "backends/host/cpu_balance.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/instance/lxc/cgroup_tree.hpp"

#include <mutex>

namespace troupe {

/// The online CPUs. `sys`: where sysfs is mounted.
std::vector<host_cpu> read_host_cpus(const std::string& sys = "/sys");

/// Gives the containers and VMs of one host their CPUs, and moves containers whenever a claim begins, changes or ends.
/// It uses the online CPUs of the daemon's cgroups that are not isolated. Thread-safe.
class cpu_allocator {
public:
  /// The claims are kept in `directory` for the next daemon.
  cpu_allocator(std::string directory, std::string cgroup_prefix);

  /// By a container's validated limits.cpu and limits.cpu.nodes. Returns its cpuset, such as "1-1,3-3"; empty: all.
  std::string claim(const std::string& key, const config_map& config);
  /// Claims the best `count` CPUs for good; none if the host has fewer.
  std::vector<int> claim_fixed(const std::string& key, size_t count);
  /// Replaces a claim, and writes it to the container's cgroup. An empty one ends it.
  void set(const std::string& key, const cpu_claim& claim);
  cpu_claim claim_of(const std::string& key);
  /// Writes the claim to the cgroup again, after liblxc or a change of limits may have written an earlier one.
  void enforce(const std::string& key);

private:
  void read_usable();
  bool write_cpuset(const std::string& key, const cpu_claim& claim) const;
  void store(const std::string& key, const cpu_claim& claim) const;
  void commit(const std::string& key, const cpu_claim& claim);

  const std::string directory_;
  const lxc::cgroup_tree cgroups_;
  const std::string controller_;
  std::mutex mutex_;
  std::string online_; // the list that `topology_` was read for
  std::vector<host_cpu> topology_;
  cpu_balance balance_;
};

} // namespace troupe
