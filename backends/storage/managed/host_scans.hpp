#pragma once

#include "messages/error.hpp"

#include <string>
#include <sys/types.h>

namespace troupe {

/// Keeps udev from probing the block devices of a pool. Otherwise the host would activate the volume groups and RAID
/// arrays that guests have on their disks. `match`: the conditions of a udev rule. Does nothing on a host without udev.
outcome<void> hide_from_udev(const std::string& pool_uuid, const std::string& match);
void remove_udev_rule(const std::string& pool_uuid);

/// "process 123 (name)" for one that has the device open or the source mounted, or a general phrase.
std::string holder_of(dev_t device, const std::string& mount_source = {});

} // namespace troupe
