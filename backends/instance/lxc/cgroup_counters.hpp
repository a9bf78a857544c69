#pragma once

#include "backends/instance/instance_driver.hpp"
#include "backends/instance/lxc/cgroup_tree.hpp"

namespace troupe::lxc {

// What the kernel counts for an instance's payload group, on a host with cgroup v2 only (`unified`) or with v1
// controllers. Thread-safe; read up to a dozen files of the kernel's, never block on the instance.

instance_driver::usage measure_cgroups(const cgroup_tree& groups, bool unified, const std::string& key);
instance_driver::counters count_cgroups(const cgroup_tree& groups, bool unified, const std::string& key);

int64_t count_oom_kills(const cgroup_tree& groups, const std::string& key);
/// With cgroup v1, the descriptor is ready just before a kill, and only if the container's own limit is the cause.
oom_watch watch_oom_kills(const cgroup_tree& groups, bool unified, const std::string& key);

} // namespace troupe::lxc
