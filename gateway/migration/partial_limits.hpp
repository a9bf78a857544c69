#pragma once

#include "actors/records/records.hpp"
#include "backends/storage/partial_volume.hpp"

namespace troupe {

struct kept_volume {
  std::string pool;
  volume_id id;
  partial_name name;
  std::optional<uint64_t> bytes = {}; // measured only where `needs_size`
  bool is_stuck = false;              // it could not be destroyed, which is in the log
  bool operator==(const kept_volume& other) const { return pool == other.pool && id == other.id; }
};

inline constexpr size_t partial_transfers_max = 8; // of a project

/// When data expires that was kept at that time. Both are in seconds.
int64_t partial_expiry(const snapshot& records, int64_t kept_at);
/// Whether the pool is too full for partial volumes. They give way earlier than the entries of the trash.
bool is_too_full_for_partials(const pool_space& space);
/// Whether a disk limit of its project counts the volume.
bool needs_size(const snapshot& records, const kept_volume& volume);
/// Those that have expired, have lost their project, or exceed its limits. Older transfers give way to newer ones.
std::vector<kept_volume> partials_over_limits(const snapshot& records, std::vector<kept_volume> all);

} // namespace troupe
