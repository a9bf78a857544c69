#pragma once

#include "backends/instance/lxc/cgroup_tree.hpp"

namespace troupe::lxc {

/// Has the monitor of the container that this process starts write down how its init ends, also while no daemon runs.
/// A daemonized liblxc keeps that to itself, so its call of waitpid goes through here. The container's cgroups still
/// exist at that moment.
void note_init_exit(const std::string& lxcpath, const std::string& key, const cgroup_tree& groups);

} // namespace troupe::lxc
