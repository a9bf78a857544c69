#pragma once

#include <string>
#include <vector>

namespace troupe::qemu {

struct host_cpu {
  int id = 0;
  int core = 0; // the lowest id among the threads of its core
  int node = 0;
};
/// The online CPUs. `sys`: where sysfs is mounted.
std::vector<host_cpu> read_host_cpus(const std::string& sys = "/sys");

/// Where the vCPUs of a VM run, and the topology that shows this to the guest.
struct cpu_placement {
  struct node {
    int host_node = 0;
    unsigned cpus = 0; // the next so many vCPUs
  };
  unsigned threads = 1;                       // per core
  std::vector<node> nodes = {};               // empty: the host's scheduler decides
  std::vector<std::vector<int>> allowed = {}; // the host CPUs of each vCPU; empty: all
};

/// Each CPU of `pinned` gets one vCPU. Without pins, `count` vCPUs are spread evenly over `nodes`, if any are given.
cpu_placement place_cpus(unsigned count, const std::vector<int>& pinned, const std::vector<int>& nodes,
                         const std::vector<host_cpu>& host);

} // namespace troupe::qemu
