#pragma once

// What keeps the host out of reach of the processes that this program starts in a container, or that resolve a
// container's paths. docs/internals/container-isolation.md compares it with liblxc and runc.

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>

namespace troupe::lxc {

/// Executes this program again from a read-only mount, because a container can make /proc/self/exe the interpreter of a
/// command and so open the file (CVE-2019-5736). Returns if it runs from one already, or if that fails.
void run_from_read_only_mount(char** argv);

/// Call before starting a process in a container. Joins a new session keyring for that process to inherit, and fails
/// unless this program runs from a read-only mount.
outcome<void> isolate_next_process();

/// open_own_descriptors, with the reason if it fails.
outcome<unique_fd> own_descriptors();

/// Makes `path` this process's root and working directory for good, and opens it.
outcome<unique_fd> change_root(const std::string& path);

} // namespace troupe::lxc
