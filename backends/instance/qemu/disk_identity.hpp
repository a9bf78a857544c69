#pragma once

#include "backends/instance/qemu/guest_hardware.hpp"

namespace troupe::qemu {

/// What guests name a disk after in /dev/disk/by-id.
struct disk_serials {
  std::string scsi, others, scsi_identity;
};
disk_serials serials_of(const std::string& device, const guest_hardware& guest);

inline constexpr int large_sector_bytes = 4096;
/// Whether a block device has such sectors, and a partition table that counts in them. Any other disk is shown with
/// sectors of 512 bytes, so one that a guest has partitioned keeps its sector size.
outcome<bool> is_partitioned_for_large_sectors(const unique_fd& device);

} // namespace troupe::qemu
