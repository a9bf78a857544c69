#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <functional>
#include <optional>

namespace troupe {

// What an open subvolume may hold and holds, in bytes, shared extents included (btrfs quota groups of level 0). A
// subvolume that the guest makes inside counts for itself.

/// Limits the subvolume; the first limit on a file system turns its quotas on. 0: no limit.
outcome<void> limit_subvolume(int subvolume, uint64_t bytes);
/// None where the file system's quotas are off. This and a new limit restart a count that the kernel has given up.
std::optional<uint64_t> subvolume_usage(int subvolume) noexcept;
/// Removes the limit that a snapshot has inherited from its source, if any. Needs no privilege if there is none.
outcome<void> remove_limit(int subvolume);
/// For a small write of the daemon's own to a subvolume that is full.
outcome<void> without_limit(int subvolume, const std::function<outcome<void>()>& work);

} // namespace troupe
