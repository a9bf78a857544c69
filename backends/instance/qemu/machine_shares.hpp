#pragma once

#include "backends/instance/instance_driver.hpp"
#include "backends/instance/qemu/hardware_layout.hpp"
#include "backends/instance/qemu/machine_devices.hpp"

#include <optional>
#include <string>
#include <vector>

namespace troupe::qemu {

// Folders of the host inside a machine, by virtio-fs: a process for each (virtiofsd) speaks with QEMU, which it sees as
// a socket only. It ends with the machine, or with the device.

/// What it takes to start who serves a machine from a folder.
struct share_host {
  std::string helper;              // troupe-qemu
  std::vector<std::string> groups; // the machine's control groups
  std::string directory;           // and its run directory
};

/// A folder that is served, and the socket that QEMU gets.
struct machine_share {
  mount_plan plan;
  unique_fd socket;
  unique_fd output = {}; // what who serves it prints
};

/// Starts a program that sees `folder` as /shared and has `socket` as descriptor 5, and the ids of the range only; it
/// is to end with its socket. `flags`: of helper/start_order.hpp. Returns what it prints.
outcome<unique_fd> start_server(const share_host& host, std::vector<std::string> command, const std::string& flags,
                                const id_range& ids, unique_fd folder, unique_fd socket, const char* verb = "share");

/// Makes a flat directory that only such a program uses belong to the program's root user: by an idmapped mount if the
/// file system has them, else by its owners on disk. Returns the flags for `start_server`.
outcome<std::string> hand_over_directory(const unique_fd& directory, const id_range& ids);

/// `ids`: whose range the guest's ids are on the host. nullopt: there is no such folder, and there need not be.
outcome<std::optional<machine_share>> start_share(const share_host& host, const mount_plan& plan, const id_range& ids);

/// The tag by which the guest mounts it: the device's name, unless the agent's share has that tag.
std::string share_tag(const std::string& device, hardware_layout hardware);
inline std::string share_backend(const std::string& device) { return part_name("share-", device); }
/// `bus`: as in the table of architectures.
json share_device(const mount_plan& plan, hardware_layout hardware, std::string_view bus, const std::string& port);

} // namespace troupe::qemu
