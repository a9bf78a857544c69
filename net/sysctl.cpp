#include "net/sysctl.hpp"

#include "messages/try.hpp"
#include "messages/unique_fd.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <sys/socket.h>
#include <unistd.h>

namespace troupe {
namespace {

std::string full(const std::string& path) { return "/proc/sys/net/" + path; }

// A host that forwards ignores router advertisements, and drops their routes, unless accept_ra is 2.
outcome<void> keep_accepting_advertisements() {
  std::error_code none;
  for (auto& entry : std::filesystem::directory_iterator{full("ipv6/conf"), none}) {
    auto key = "ipv6/conf/" + entry.path().filename().string() + "/accept_ra";
    if (read_net_sysctl(key) != "1") continue;
    if (auto ok = set_net_sysctl(key, "2"); !ok && read_net_sysctl(key)) return ok;
  }
  return {};
}

} // namespace

std::optional<std::string> read_net_sysctl(const std::string& path) {
  unique_fd fd{open(full(path).c_str(), O_RDONLY | O_CLOEXEC)};
  char text[256];
  ssize_t size = fd ? read(fd.get(), text, sizeof text) : -1;
  if (size < 0) return {};
  std::string out{text, static_cast<size_t>(size)};
  while (!out.empty() && (out.back() == '\n' || out.back() == ' ')) out.pop_back();
  return out;
}

outcome<void> set_net_sysctl(const std::string& path, const std::string& value) {
  if (read_net_sysctl(path) == value) return {};
  unique_fd fd{open(full(path).c_str(), O_WRONLY | O_CLOEXEC)};
  if (!fd || write(fd.get(), value.data(), value.size()) != static_cast<ssize_t>(value.size()))
    return fail_errno(errno, "Cannot set sysctl net/" + path + " to " + value);
  return {};
}

outcome<bool> enable_forwarding(int family) {
  const auto* key = family == AF_INET ? "ipv4/ip_forward" : "ipv6/conf/all/forwarding";
  if (read_net_sysctl(key) == "1") return false;
  if (family == AF_INET6) TRY(keep_accepting_advertisements());
  TRY(set_net_sysctl(key, "1"));
  return true;
}

bool has_ipv6() {
  return read_net_sysctl("ipv6/conf/all/disable_ipv6") == "0" &&
         read_net_sysctl("ipv6/conf/default/disable_ipv6") == "0";
}

} // namespace troupe
