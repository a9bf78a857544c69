#include "backends/instance/lxc/overlay_holder.hpp"

#include "backends/instance/lxc/proc_facts.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/statfs.h>
#include <thread>

namespace troupe::lxc {

void overlay_holder::hold(const std::string& key, pid_t monitor, const std::string& path) {
  auto seen = "/proc/" + std::to_string(monitor) + "/root" + path;
  unique_fd root{::open(seen.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  struct statfs facts {};
  if (!root || ::fstatfs(root.get(), &facts) != 0 || facts.f_type != OVERLAYFS_SUPER_MAGIC) return;
  // With an index, the kernel refuses to mount the layers again before this overlay is gone.
  if (!read_small("/sys/module/overlay/parameters/index").starts_with('N')) return;
  std::lock_guard guard{lock_};
  held_.try_emplace(key, std::move(root));
}

void overlay_holder::release(const std::string& key) {
  std::lock_guard guard{lock_};
  if (auto held = held_.extract(key))
    std::thread{[root = std::move(held.mapped())]() mutable { root.reset(); }}.detach();
}

} // namespace troupe::lxc
