#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>

namespace troupe {

/// Syncs a mount, and reports only the writes that have failed since `begin`.
///
/// The kernel reports a failed write of any file to the next syncfs of the mount, however long ago it happened. A mount
/// of CephFS stays in use after an eviction, which makes such writes fail. The kernel also hides a failure from later
/// descriptors once somebody has seen it, so the barrier keeps its own.
class write_barrier {
public:
  static outcome<write_barrier> begin(const std::string& directory);
  outcome<void> sync() const;

private:
  write_barrier(std::string path, unique_fd directory) : path_{std::move(path)}, directory_{std::move(directory)} {}

  std::string path_;
  unique_fd directory_;
};

} // namespace troupe
