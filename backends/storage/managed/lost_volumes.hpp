#pragma once

#include "backends/storage/managed/managed_pool.hpp"

#include <mutex>
#include <string>
#include <vector>

namespace troupe {

/// The volumes and snapshots of a catalog whose parts do not exist. Thread-safe.
class lost_volumes {
public:
  /// Names them, for the administrator. Empty: there are none. It reads the whole catalog only if the store has listed
  /// its parts again, and otherwise looks at those that were lost before.
  std::string describe(managed_pool& pool);

private:
  std::mutex mutex_;
  std::vector<std::weak_ptr<managed_volume>> suspects_;
};

} // namespace troupe
