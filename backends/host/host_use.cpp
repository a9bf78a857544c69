#include "backends/host/host_use.hpp"

#include "backends/storage/run_program.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <ifaddrs.h>
#include <map>
#include <netinet/in.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

namespace troupe {
namespace {

namespace fs = std::filesystem;

std::string value_in(const fs::path& file) { return std::string{trimmed(read_whole_file(file).value_or(""))}; }

// Every interface that is up has a link-local IPv6 address.
bool has_own_address(const std::string& interface) {
  ifaddrs* all = nullptr;
  if (::getifaddrs(&all) != 0) return true;
  bool found = false;
  for (auto* at = all; at != nullptr; at = at->ifa_next) {
    std::string_view name{at->ifa_name};
    if (at->ifa_addr == nullptr || name.substr(0, name.find(':')) != interface) continue;
    auto& v6 = reinterpret_cast<sockaddr_in6*>(at->ifa_addr)->sin6_addr;
    found |= at->ifa_addr->sa_family == AF_INET || (at->ifa_addr->sa_family == AF_INET6 && !IN6_IS_ADDR_LINKLOCAL(&v6));
  }
  ::freeifaddrs(all);
  return found;
}

std::string use_of_interfaces(const fs::path& net) {
  std::error_code none;
  if (fs::is_empty(net, none)) return "its interface is in another network namespace";
  for (auto& interface : fs::directory_iterator{net, none}) {
    auto name = interface.path().filename().string();
    if (has_own_address(name)) return "its interface " + name + " has an address";
    for (auto& entry : fs::directory_iterator{interface.path(), none})
      if (auto upper = entry.path().filename().string(); upper.starts_with("upper_"))
        return "its interface " + name + " is used by " + upper.substr(upper.find('_') + 1);
  }
  return {};
}

// The kernel refuses an exclusive open of a disk that is mounted, is swap, or belongs to LVM, RAID or ZFS.
bool is_held_by_kernel(const std::string& name) {
  unique_fd disk{::open(("/dev/" + name).c_str(), O_RDONLY | O_EXCL | O_NONBLOCK | O_CLOEXEC)};
  return !disk && errno == EBUSY;
}

class use_search {
public:
  explicit use_search(std::string sys) : sys_{std::move(sys)} {}

  std::string below(const fs::path& directory) {
    auto name = directory.filename().string();
    if (name == "input" || name == "hidraw") return {};
    if (name == "net") return use_of_interfaces(directory);
    if (auto use = of_node(directory); !use.empty()) return use;
    // With multipath, the disk of an NVMe namespace is below its subsystem, not below its controller.
    if (unsigned subsystem = 0, space = 0; std::sscanf(name.c_str(), "nvme%uc%*un%u", &subsystem, &space) == 2)
      return below(sys_ + "/block/nvme" + std::to_string(subsystem) + 'n' + std::to_string(space));
    std::error_code none;
    for (auto& entry : fs::directory_iterator{directory, none})
      if (!entry.is_symlink(none) && entry.is_directory(none))
        if (auto use = below(entry.path()); !use.empty()) return use;
    return {};
  }

  /// Of the nodes that `below` has found.
  std::string by_processes() const {
    std::error_code none;
    if (nodes_.empty()) return {};
    for (auto& process : fs::directory_iterator{"/proc", none}) {
      auto pid = process.path().filename().string();
      if (!parse_number<pid_t>(pid)) continue;
      for (fs::directory_iterator at{process.path() / "fd", none}, end; !none && at != end; at.increment(none))
        if (auto node = node_at(at->path()); !node.empty())
          return "process " + pid + " (" + value_in(process.path() / "comm") + ") has its node " + node + " open";
    }
    return {};
  }

private:
  std::string of_node(const fs::path& directory) {
    unsigned major = 0, minor = 0;
    if (std::sscanf(value_in(directory / "dev").c_str(), "%u:%u", &major, &minor) != 2) return {};
    std::error_code none;
    bool is_disk = fs::read_symlink(directory / "subsystem", none).filename() == "block";
    auto name = directory.filename().string();
    nodes_[{is_disk ? S_IFBLK : S_IFCHR, makedev(major, minor)}] = name;
    return is_disk && is_held_by_kernel(name) ? "its disk " + name + " is mounted or otherwise in use" : "";
  }

  // The attributes are not synchronized, because a file system that hangs must not stop this.
  std::string node_at(const fs::path& descriptor) const {
    struct statx facts {};
    if (::statx(AT_FDCWD, descriptor.c_str(), AT_STATX_DONT_SYNC, STATX_TYPE, &facts) != 0) return {};
    auto at = nodes_.find({facts.stx_mode & S_IFMT, makedev(facts.stx_rdev_major, facts.stx_rdev_minor)});
    return at == nodes_.end() ? "" : at->second;
  }

  std::string sys_;
  std::map<std::pair<mode_t, dev_t>, std::string> nodes_;
};

} // namespace

std::string host_use_of(const std::string& device, const std::string& sys) {
  if (auto functions = value_in(device + "/sriov_numvfs"); !functions.empty() && functions != "0")
    return "it has virtual functions";
  std::error_code none;
  if (value_in(device + "/boot_vga") == "1" && fs::exists(device + "/graphics", none))
    return "it shows the host's console";
  use_search search{sys};
  auto directory = fs::canonical(device, none);
  if (auto use = search.below(directory); !use.empty()) return use;
  if (search.by_processes().empty()) return {};
  // udev reads a disk that was just plugged in, or that a VM has just given back. It may then activate its volumes.
  await_udev();
  auto use = search.below(directory);
  return use.empty() ? search.by_processes() : use;
}

void await_udev() {
  // After the timeout the caller goes on, and fails only if udev is still in its way.
  if (::access("/run/udev/control", F_OK) == 0) static_cast<void>(run_program({"udevadm", "settle", "--timeout=60"}));
}

} // namespace troupe
