#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>

namespace troupe {

/// An armed watchdog device: it resets the host unless it is fed in time. It stays armed if this object is destroyed,
/// or its process is killed.
class watchdog {
public:
  /// Refuses a device that cannot be disarmed, or that cannot reset the host within `seconds`.
  static outcome<watchdog> arm(const std::string& device, int seconds);
  outcome<void> set_timeout(int seconds);
  void feed() const;
  void disarm();

private:
  watchdog(std::string device, unique_fd open) : device_{std::move(device)}, open_{std::move(open)} {}

  std::string device_;
  unique_fd open_;
};

} // namespace troupe
