#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <string>
#include <sys/types.h>

namespace troupe::qemu {

// QEMU's /dev/vfio is a tmpfs that only root can change. It is empty until the VM gets a device. QEMU reads only the
// link "iommu_group" from a device's directory in sysfs, so a directory with that link stands in for it.

inline constexpr const char* vfio_directory = "/dev/vfio";
inline std::string vfio_device_path(const std::string& name) {
  return std::string{vfio_directory} + "/devices/" + name;
}

/// The file in a VM's run directory with the devices that it boots with: a line "NAME GROUP" for each.
inline constexpr const char* vfio_list = "vfio";

/// Adds a device and the nodes of its IOMMU group to the open `directory`, for that user.
outcome<void> expose_vfio_device(int directory, const std::string& name, uint32_t group, uid_t user);
/// Removes the device, and the nodes that no other device needs.
void hide_vfio_device(int directory, const std::string& name);
/// The kernel locks all memory of a VM with such a device. 0: the calling process.
outcome<void> allow_locked_memory(pid_t process);

} // namespace troupe::qemu
