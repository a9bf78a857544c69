#pragma once

#include "backends/instance/qemu/cpu_placement.hpp"
#include "messages/error.hpp"

#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe::qemu {

/// Gives each processor of a machine whose QEMU runs a CPU of its own (limits.cpu.pin_strategy=auto): those
/// to which the fewest processors of this daemon's machines are pinned. `folder`: where all machines have theirs.
outcome<void> pin_processors(pid_t process, const std::vector<int>& cpus, const std::string& folder);
/// Lets each vCPU run only where the placement says. One that it says nothing of may run on all `cpus`.
outcome<void> apply_placement(pid_t process, const cpu_placement& placement, const std::vector<int>& cpus);

} // namespace troupe::qemu
