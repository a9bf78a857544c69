#pragma once

#include "backends/instance/instance_driver.hpp"

namespace troupe {

struct disk_range {
  uint64_t offset = 0, length = 0; // bytes
};

/// A disk device of a running VM.
struct vm_disk {
  std::string key, device;
};

/// Records which parts of its disks a running VM writes to. A bitmap is lost when the VM stops or the disk is detached.
/// Thread-safe; the calls block. `wrong_state`: the VM does not run.
class disk_changes {
public:
  /// nullptr: the driver cannot record changes.
  static disk_changes* of(instance_driver& driver) { return dynamic_cast<disk_changes*>(&driver); }

  /// Starts a bitmap, in which one bit stands for `granularity` bytes.
  virtual outcome<void> record_changes(const vm_disk& disk, const std::string& bitmap, uint64_t granularity) = 0;
  /// What was written since its start. `not_found`: no such bitmap is recording.
  virtual outcome<std::vector<disk_range>> recorded_changes(const vm_disk& disk, const std::string& bitmap) = 0;
  /// Removes the bitmaps whose names start with `prefix`, except `kept`.
  virtual void forget_changes(const vm_disk& disk, const std::string& prefix, const std::string& kept) = 0;

protected:
  ~disk_changes() = default;
};

} // namespace troupe
