#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <sys/types.h>

namespace troupe {

// Questions to the kernel's device mapper. They run no program and wait for no disk.

struct mapped_device {
  dev_t number = 0;
  uint64_t bytes = 0;
  std::string type, status; // of its first target
  int open_count = 0;
  std::string node() const;
};
/// nullopt: the logical volume is not active.
std::optional<mapped_device> find_mapped(const std::string& name);
/// What the device mapper calls a logical volume.
std::string mapper_name(std::string_view group, std::string_view volume);
bool has_device_mapper();

struct thin_pool_status {
  uint64_t data_used = 0, data_total = 0, metadata_used = 0, metadata_total = 0; // bytes
  bool has_failed = false, is_read_only = false, is_out_of_space = false, needs_check = false;
};
/// Parses the status line of a thin-pool target of that size.
thin_pool_status parse_thin_pool_status(std::string_view status, uint64_t bytes);

} // namespace troupe
