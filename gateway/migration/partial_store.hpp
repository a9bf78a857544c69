#pragma once

#include "actors/messaging/services.hpp"
#include "gateway/migration/partial_limits.hpp"

#include <chrono>
#include <mutex>
#include <set>

namespace troupe {

/// The partial volumes (backends/storage/partial_volume.hpp) of this server's pools. Each pool is listed once.
/// Thread-safe; the calls block.
class partial_store {
public:
  explicit partial_store(const services& with) : with_{with} {}

  /// Hands out the volumes of that transfer, which `sweep` then leaves alone. nullopt: another operation has them.
  outcome<std::optional<std::vector<kept_volume>>> take(const std::string& pool, storage_driver& driver,
                                                        const std::string& transfer);
  /// Ends a `take`, with the volumes that the transfer has now.
  void give_back(const std::string& transfer, const std::vector<kept_volume>& volumes);
  /// Destroys the volumes that have to give way. Returns when to call it again; nullopt: after the next cut transfer.
  std::optional<std::chrono::seconds> sweep();

private:
  outcome<void> list_once(const std::string& pool, storage_driver& driver);
  bool list_pools();
  std::vector<kept_volume> in_usable_pools();
  void measure(const kept_volume& volume);
  void destroy(const kept_volume& volume);

  const services& with_;
  std::mutex lock_; // guards all below
  std::vector<kept_volume> volumes_;
  std::set<std::string> listed_, taken_; // pools; transfers
};

} // namespace troupe
