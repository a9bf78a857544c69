#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

namespace troupe {

class blocking_pool;
class storage_driver;

/// The driver of each storage pool, for whoever reads from it on a blocking thread. The POOLS actor alone enters them.
/// They outlive it, because a driver may count who uses its volumes: there must never be a second one. Thread-safe.
class pool_drivers {
public:
  /// nullptr: there is no such pool.
  std::shared_ptr<storage_driver> find(std::string_view pool) const;
  /// nullptr also until the first attempt to open the pool has ended.
  std::shared_ptr<storage_driver> find_opened(std::string_view pool) const;
  void enter(const std::string& pool, std::shared_ptr<storage_driver> driver);
  void forget(const std::string& pool);

  /// The threads for calls to that pool's driver. Each pool has its own, so that one that hangs holds up no other.
  blocking_pool& threads_of(const std::string& pool);
  /// Returns when the work of all these threads is done.
  void finish();

  bool is_available(std::string_view pool) const;
  void set_available(const std::string& pool, bool available);

private:
  mutable std::mutex mutex_;
  std::map<std::string, std::shared_ptr<storage_driver>, std::less<>> all_;
  std::map<std::string, std::shared_ptr<blocking_pool>> threads_; // kept for good: idle threads end by themselves
  std::map<std::string, bool, std::less<>> available_;            // of the pools that were checked
};

} // namespace troupe
