#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe {

struct host_mount {
  std::string point, type, source;
  dev_t file_system; // the same for all of its mounts
  bool is_writable;
  std::set<std::string> disks; // the whole disks below it, as in /sys/block
};
/// In the order in which they were mounted.
outcome<std::vector<host_mount>> host_mounts();
/// The whole disks below a partition, a logical volume or a RAID.
std::set<std::string> disks_below(dev_t device);
/// The files and devices of /proc/swaps.
std::vector<std::string> host_swap_areas();

/// Holds back all writes to the file systems on these disks. Nothing may be printed meanwhile, because the output may
/// go to one of them. A second process thaws them if this one is killed.
class frozen_file_systems {
public:
  static outcome<frozen_file_systems> freeze(const std::set<std::string>& disks);
  frozen_file_systems(frozen_file_systems&& other) noexcept
      : thaws_{std::move(other.thaws_)}, thawer_{std::exchange(other.thawer_, 0)}, are_all_{other.are_all_} {}
  ~frozen_file_systems();

  /// False if one of them could only be synced.
  bool are_all_frozen() const { return are_all_; }

private:
  frozen_file_systems() = default;

  unique_fd thaws_; // when it is closed
  pid_t thawer_ = 0;
  bool are_all_ = true;
};

} // namespace troupe
