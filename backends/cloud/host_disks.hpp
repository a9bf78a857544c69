#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

#include <functional>

// The block devices that a cloud can use. All functions block.
namespace troupe::cloud {

/// The physical disks, and the block devices in `named`, such as partitions and loop devices. A name that is no block
/// device gets an entry with a problem.
outcome<std::vector<host_disk>> list_disks(const names& named);

/// The device that has the label of that OSD; empty if there is none. `hints` are tried before all physical disks and
/// their partitions.
std::string find_osd_device(const std::string& uuid, const names& hints);
/// Empty if the disk has none.
std::string serial_of(const std::string& path);

/// What a device is and holds, read while nothing else can mount or claim it.
struct disk_labels {
  struct signature {
    std::string type, label;
  };
  std::string identity, contents;    // as in host_disk
  std::string osd;                   // the UUID in its BlueStore label
  std::vector<signature> signatures; // also those of its partitions
};
/// Erases the signatures of a device, and zeroes both its ends, if `check` accepts its labels. Otherwise it writes
/// nothing, and returns that error. fault::in_use: something has opened the device exclusively.
outcome<void> erase_disk(const std::string& path, const std::function<outcome<void>(const disk_labels&)>& check);
/// Erases the disk of a deleted pool. fault::precondition: the disk is absent, or holds something else by now.
outcome<void> erase_pool_disk(const assigned_disk& disk, const std::string& pool);

} // namespace troupe::cloud
