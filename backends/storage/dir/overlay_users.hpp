#pragma once

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <set>
#include <string>

namespace troupe {

/// Counts the users of each container volume, so that its layers are not replaced under one of them. Thread-safe.
/// Must be owned by a shared_ptr: the handles may outlive the driver.
class overlay_users : public std::enable_shared_from_this<overlay_users> {
public:
  using handle = std::shared_ptr<const void>; // released with its last copy

  /// Null while the volume is locked.
  handle try_use(const std::string& name) {
    std::lock_guard lock{mutex_};
    return locked_.contains(name) ? nullptr : add(users_, name);
  }

  /// Waits while the volume is locked.
  handle use(const std::string& name) {
    std::unique_lock lock{mutex_};
    released_.wait(lock, [&] { return !locked_.contains(name); });
    return add(users_, name);
  }

  /// Waits until the caller is the only user, and keeps new ones out. Null if the time runs out.
  handle lock_as_only_user(const std::string& name, std::chrono::seconds timeout) {
    std::unique_lock lock{mutex_};
    bool alone = released_.wait_for(lock, timeout, [&] { return users_.count(name) <= 1 && !locked_.contains(name); });
    return alone ? add(locked_, name) : nullptr;
  }

private:
  handle add(std::multiset<std::string>& to, const std::string& name) {
    return {this, [self = shared_from_this(), &to, at = to.insert(name)](const void*) {
              std::lock_guard lock{self->mutex_};
              to.erase(at);
              self->released_.notify_all();
            }};
  }

  std::mutex mutex_;
  std::condition_variable released_;
  std::multiset<std::string> users_, locked_;
};

} // namespace troupe
