#include "backends/instance/fence/watchdog.hpp"

#include "backends/instance/lxc/proc_facts.hpp"

#include <cerrno>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

namespace troupe {
namespace {

const dev_t first_watchdog_alias = makedev(10, 130); // /dev/watchdog

// Opening a watchdog arms it, and opening another device may do anything. So sysfs is asked first.
outcome<void> check_device(const std::string& device) {
  struct stat node {};
  if (::stat(device.c_str(), &node) != 0) return fail_errno(errno, "Cannot find " + device);
  auto facts = node.st_rdev == first_watchdog_alias
                   ? "/sys/class/watchdog/watchdog0"
                   : "/sys/dev/char/" + std::to_string(major(node.st_rdev)) + ':' + std::to_string(minor(node.st_rdev));
  char link[256] = {};
  if (!S_ISCHR(node.st_mode) || ::readlink((facts + "/subsystem").c_str(), link, sizeof link - 1) < 0 ||
      !std::string_view{link}.ends_with("/watchdog"))
    return fail(fault::invalid, device + " is not a watchdog device");
  if (lxc::read_small(facts + "/nowayout").starts_with('1'))
    return fail(fault::unsupported, device + " cannot be disarmed; load its driver with nowayout=0");
  return {};
}

} // namespace

outcome<watchdog> watchdog::arm(const std::string& device, int seconds) {
  if (auto good = check_device(device); !good) return tl::unexpected{good.error()};
  watchdog made{device, unique_fd{::open(device.c_str(), O_WRONLY | O_CLOEXEC)}};
  if (!made.open_ && errno == EBUSY) return fail(fault::in_use, "Another program, such as systemd, uses " + device);
  if (!made.open_) return fail_errno(errno, "Cannot open " + device);
  watchdog_info info{};
  bool survives_kill =
      ::ioctl(made.open_.get(), WDIOC_GETSUPPORT, &info) == 0 && (info.options & WDIOF_MAGICCLOSE) != 0;
  auto set = survives_kill ? made.set_timeout(seconds)
                           : fail(fault::unsupported, device + " is disarmed when its program is killed");
  if (set) return made;
  made.disarm();
  return tl::unexpected{set.error()};
}

outcome<void> watchdog::set_timeout(int seconds) {
  int accepted = seconds;
  if (::ioctl(open_.get(), WDIOC_SETTIMEOUT, &accepted) == 0 && accepted <= seconds) return {};
  return fail(fault::unsupported, device_ + " does not support a timeout of " + std::to_string(seconds) +
                                      " seconds, which is a fifth of the member lease");
}

void watchdog::feed() const { ::ioctl(open_.get(), WDIOC_KEEPALIVE, nullptr); }

void watchdog::disarm() {
  static_cast<void>(!::write(open_.get(), "V", 1));
  open_.reset();
}

} // namespace troupe
