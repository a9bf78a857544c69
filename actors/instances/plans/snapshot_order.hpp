#pragma once

#include "messages/time.hpp"

#include <cstdint>
#include <optional>

namespace troupe {

/// Gives dates to the snapshots that come from another server or a backup, oldest first.
/// Snapshots are ordered by their dates, but LXD transfers whole seconds, so that several can have the same.
class snapshot_order {
public:
  /// `created_at`, or a nanosecond after the previous date if that is in the same second and not earlier.
  int64_t next_date(int64_t created_at) {
    bool is_tied = previous_ && created_at <= *previous_ && created_at / second_ns == *previous_ / second_ns;
    previous_ = is_tied && *previous_ < INT64_MAX ? *previous_ + 1 : created_at;
    return *previous_;
  }

private:
  std::optional<int64_t> previous_;
};

} // namespace troupe
