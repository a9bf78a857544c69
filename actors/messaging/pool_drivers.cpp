#include "actors/messaging/pool_drivers.hpp"

#include "runtime/blocking_pool.hpp"

namespace troupe {

std::shared_ptr<storage_driver> pool_drivers::find(std::string_view pool) const {
  std::lock_guard held{mutex_};
  auto at = all_.find(pool);
  return at == all_.end() ? nullptr : at->second;
}

std::shared_ptr<storage_driver> pool_drivers::find_opened(std::string_view pool) const {
  std::lock_guard held{mutex_};
  auto at = all_.find(pool);
  return at == all_.end() || !available_.contains(pool) ? nullptr : at->second;
}

void pool_drivers::enter(const std::string& pool, std::shared_ptr<storage_driver> driver) {
  std::lock_guard held{mutex_};
  if (all_[pool] != driver) available_.erase(pool);
  all_[pool] = std::move(driver);
}

void pool_drivers::forget(const std::string& pool) {
  std::shared_ptr<storage_driver> last; // it may have something to do at its end
  std::lock_guard held{mutex_};
  available_.erase(pool);
  if (auto at = all_.find(pool); at != all_.end()) {
    last = std::move(at->second);
    all_.erase(at);
  }
}

blocking_pool& pool_drivers::threads_of(const std::string& pool) {
  constexpr size_t threads_max = 24;
  std::lock_guard held{mutex_};
  auto& threads = threads_[pool];
  if (!threads) threads = std::make_shared<blocking_pool>(threads_max);
  return *threads;
}

void pool_drivers::finish() {
  std::unique_lock held{mutex_};
  auto all = threads_;
  held.unlock();
  for (auto& [pool, threads] : all) threads->finish();
}

bool pool_drivers::is_available(std::string_view pool) const {
  std::lock_guard held{mutex_};
  auto at = available_.find(pool);
  return at == available_.end() || at->second;
}

void pool_drivers::set_available(const std::string& pool, bool available) {
  std::lock_guard held{mutex_};
  available_[pool] = available;
}

} // namespace troupe
