#include "backends/instance/fence/watchdog_keeper.hpp"

#include "backends/instance/fence/pool_mounts.hpp"

#include <fcntl.h>
#include <unistd.h>
#include <utility>

namespace troupe {

watchdog_keeper::watchdog_keeper(const fence& at) : at_{at} {
  auto before = at_.reported_watchdog();
  if (before.device.empty() || !before.problem.empty()) return;
  may_have_unwritten_data_ = true;
  static_cast<void>(change_to(before)); // `follow_setting` reports a failure
}

// The old device stays armed if the new one fails, because the lease may still rely on it.
outcome<void> watchdog_keeper::change_to(const fence::watchdog_setting& wanted) {
  if (device_ && wanted.device == armed_.device) {
    if (auto set = device_->set_timeout(wanted.seconds); !set) return set;
  } else {
    auto made = watchdog::arm(wanted.device, wanted.seconds);
    if (!made) return tl::unexpected{made.error()};
    if (device_) device_->disarm();
    device_ = std::move(*made);
  }
  armed_ = wanted;
  return {};
}

void watchdog_keeper::follow_setting() {
  auto wanted = at_.wanted_watchdog();
  if (wanted.device.empty()) return disarm();
  if (auto changed = wanted == armed_ ? outcome<void>{} : change_to(wanted); !changed)
    wanted.problem = changed.error().message;
  static_cast<void>(at_.report_watchdog(wanted)); // without a report, the daemon does not rely on the watchdog
}

void watchdog_keeper::feed_within_lease() {
  has_flush_failed_ = false;
  if (device_) device_->feed();
}

bool watchdog_keeper::flush_pools() const {
  auto mounts = pool_mounts(armed_.pools);
  if (!mounts) return false;
  for (auto& [name, is_on_network] : *mounts) {
    if (!is_on_network) continue;
    unique_fd pool{::open((armed_.pools + '/' + name).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (!pool || ::syncfs(pool.get()) != 0) return false;
  }
  return true;
}

bool watchdog_keeper::feed_after_lease(fence::occupancy found) {
  if (!device_) return true;
  if (found == fence::occupancy::running) {
    may_have_unwritten_data_ = true;
    return false;
  }
  // A file system reports each failure once, so a second attempt would succeed.
  if (std::exchange(may_have_unwritten_data_, false) && !flush_pools()) has_flush_failed_ = true;
  if (!has_flush_failed_) device_->feed();
  return !has_flush_failed_;
}

std::optional<fence::time> watchdog_keeper::feeding_period() const {
  return device_ ? std::optional{fence::time{armed_.seconds * 250}} : std::nullopt;
}

void watchdog_keeper::disarm() {
  static_cast<void>(at_.report_watchdog({}));
  if (device_) device_->disarm();
  device_.reset();
  armed_ = {};
}

} // namespace troupe
