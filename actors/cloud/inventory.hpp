#pragma once

#include "actors/cloud/cloud_host.hpp"

namespace troupe::cloud {

/// What this server has for a cloud. `disks`: block devices to describe beside the physical disks. Blocks.
outcome<inventory> own_inventory(const services& with, const names& disks);
/// The same of any member. Blocks.
outcome<inventory> inventory_of(const cloud_host& host, member_id member, const names& disks);

/// Null: the inventory has no disk with that path or alias.
const host_disk* find_disk(const inventory& has, const std::string& path);

} // namespace troupe::cloud
