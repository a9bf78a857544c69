#pragma once

#include "messages/unique_fd.hpp"

#include <map>
#include <mutex>
#include <string>
#include <sys/types.h>

namespace troupe::lxc {

/// Keeps the overlays of running containers open. The process that drops the last reference to an overlay waits until
/// the kernel has synced the pool's whole file system. That would be the container's monitor, and so its stop.
/// Thread-safe.
class overlay_holder {
public:
  /// `path` is where the monitor has its root mounted. Anything but an overlay is ignored.
  void hold(const std::string& key, pid_t monitor, const std::string& path);
  /// Returns at once; the sync follows on another thread.
  void release(const std::string& key);

private:
  std::mutex lock_;
  std::map<std::string, unique_fd> held_;
};

} // namespace troupe::lxc
