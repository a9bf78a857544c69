#pragma once

#include "backends/instance/fence/fence.hpp"
#include "backends/instance/fence/watchdog.hpp"

namespace troupe {

/// The watchdog as troupe-fence keeps it. It is fed while the lease holds. After that, it is fed only once the
/// instances are dead and their data has reached the network file systems. Otherwise the host is reset before the lease
/// is over for the other members.
class watchdog_keeper {
public:
  /// Takes over the device of a troupe-fence that was killed.
  explicit watchdog_keeper(const fence& at);

  /// Arms, changes or disarms the watchdog as the daemon wants it, and reports the result.
  void follow_setting();
  void feed_within_lease();
  /// Blocks while a file system does. False: the host is about to be reset.
  bool feed_after_lease(fence::occupancy found);
  /// nullopt: there is no watchdog.
  std::optional<fence::time> feeding_period() const;
  void disarm();

private:
  outcome<void> change_to(const fence::watchdog_setting& wanted);
  bool flush_pools() const;

  const fence& at_;
  std::optional<watchdog> device_;
  fence::watchdog_setting armed_;
  bool may_have_unwritten_data_ = false, has_flush_failed_ = false;
};

} // namespace troupe
