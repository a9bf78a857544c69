#pragma once

#include "messages/error.hpp"

#include <map>
#include <string>
#include <vector>

namespace troupe {

// Finds volume groups on the host's disks. Names repeat, and so do UUIDs where a disk was copied.

struct found_group {
  std::string name, uuid;
  std::vector<std::string> disks;
  bool is_degraded = false;                  // a disk is absent, or marked as missing
  std::map<std::string, std::string> copies; // by disk: another device with the same physical volume
};

/// A device of `own_disks` is preferred to its copies, and these are not listed.
outcome<std::vector<found_group>> groups_named(const std::string& name, const std::vector<std::string>& own_disks);

/// Those of the groups in which a logical volume has that tag.
outcome<std::vector<found_group>> groups_with_tagged_volume(std::vector<found_group> groups, const std::string& tag);

/// Fails if the group might be opened on an outdated copy of one of its disks.
outcome<void> require_unambiguous_disks(const found_group& group);

} // namespace troupe
