#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

// The block devices that a cloud can use. All functions block.
namespace troupe::cloud {

/// The physical disks, and the block devices in `named`, such as partitions and loop devices. A name that is no block
/// device gets an entry with a problem.
outcome<std::vector<host_disk>> list_disks(const names& named);

/// The device that has the label of that OSD; empty if there is none. `hints` are tried before all physical disks and
/// their partitions.
std::string find_osd_device(const std::string& uuid, const names& hints);

/// Makes an assigned disk blank. fault::invalid, and nothing is written, if its path leads to another disk by now, or
/// if it holds data and is not to be wiped.
outcome<void> claim_disk(const assigned_disk& disk);
/// Erases the signatures of a device, and zeroes both its ends. fault::in_use: something has opened it exclusively.
outcome<void> erase_disk(const std::string& path);
/// Whether the path still leads to the disk that was assigned.
bool is_same_disk(const assigned_disk& disk);

} // namespace troupe::cloud
