#pragma once

#include <string>
#include <vector>

#include "backends/instance/cpu_allocator.hpp"

namespace troupe::qemu {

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
