#pragma once

#include "backends/instance/instance_driver.hpp"
#include "tests/sim/host.hpp"

namespace troupe::sim {

/// The only file of a volume.
std::string data_file(const root_mount& volume);

/// Containers that write to their root volume when they start and end. A start fails the run if the guest also runs
/// elsewhere, or does not find what it wrote last.
std::unique_ptr<instance_driver> make_guest_driver(host& on);
void require_last_write(uint64_t instance_id, const root_mount& volume);

/// Lets time pass if the caller may block, and fails now and then while the host's drivers do.
outcome<void> driver_call(std::string_view what);

/// A guest's own process stands for liblxc's monitor. Its init is another one, which a reboot replaces.
inline const std::string init_prefix = "/init of ";
pid_t init_of(const host& on, const std::string& key);
void reboot_guest(host& on, const std::string& key);

bool is_frozen(pid_t guest);

} // namespace troupe::sim
