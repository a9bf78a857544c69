#include "backends/instance/lxc/helper/former_network.hpp"

#include "messages/unique_fd.hpp"

#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

constexpr int addresses_per_interface_max = 256;

/// liblxc keeps a descriptor of each namespace of the container. Empty: it shares the host's network.
unique_fd open_former_namespace() {
  std::error_code ignored;
  const auto own = std::filesystem::read_symlink("/proc/self/ns/net", ignored);
  for (const auto& descriptor : std::filesystem::directory_iterator{"/proc/self/fd", ignored})
    if (const auto target = std::filesystem::read_symlink(descriptor, ignored);
        target.native().starts_with("net:[") && target != own)
      return unique_fd{::open(descriptor.path().c_str(), O_RDONLY | O_CLOEXEC)};
  return {};
}

// The IPv6 addresses go with the flag. Assigning 0.0.0.0 removes the first IPv4 address.
void shut_down_interface(int control, const char* name) {
  ifreq request{};
  std::strncpy(request.ifr_name, name, IFNAMSIZ - 1);
  for (int i = 0; i < addresses_per_interface_max && ::ioctl(control, SIOCGIFADDR, &request) == 0; ++i) {
    request.ifr_addr = {.sa_family = AF_INET};
    ::ioctl(control, SIOCSIFADDR, &request);
  }
  request.ifr_flags = 0;
  ::ioctl(control, SIOCSIFFLAGS, &request);
}

[[noreturn]] void shut_down_interfaces_in(const unique_fd& network) {
  if (::setns(network.get(), CLONE_NEWNET) != 0) ::_exit(1);
  const int control = ::socket(AF_INET, SOCK_DGRAM, 0);
  for (const auto* interface = ::if_nameindex(); interface != nullptr && interface->if_index != 0; ++interface)
    shut_down_interface(control, interface->if_name);
  ::_exit(0);
}

} // namespace

// A child does it, so that the monitor stays in the host's namespace. If it fails, liblxc reports the conflict.
void shut_down_former_network() {
  const auto network = open_former_namespace();
  if (!network) return;
  const pid_t child = ::fork();
  if (child == 0) shut_down_interfaces_in(network);
  if (child > 0) ::wait4(child, nullptr, 0, nullptr);
}

} // namespace troupe::lxc
