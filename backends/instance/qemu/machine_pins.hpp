#pragma once

#include "backends/instance/qemu/cpu_placement.hpp"
#include "messages/error.hpp"

#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe::qemu {

/// Pins each vCPU of a running VM to a CPU of its own (limits.cpu.pin_strategy=auto), if the host has that many.
outcome<void> pin_processors(pid_t process, cpu_allocator& allocator, const std::string& key);
/// Lets each vCPU run only where the placement says. One that it says nothing of may run on all `cpus`.
outcome<void> apply_placement(pid_t process, const cpu_placement& placement, const std::vector<int>& cpus);

} // namespace troupe::qemu
