#include "backends/instance/qemu/vfio_nodes.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <set>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

outcome<void> copy_vfio_node(int directory, const std::string& name, uid_t user) {
  auto path = std::string{vfio_directory} + '/' + name;
  struct stat node {};
  if (::stat(path.c_str(), &node) != 0) return fail_errno(errno, "Cannot find " + path);
  ::unlinkat(directory, name.c_str(), 0); // the group may have had another number before
  if (::mknodat(directory, name.c_str(), S_IFCHR | 0600, node.st_rdev) != 0 ||
      ::fchownat(directory, name.c_str(), user, user, AT_SYMLINK_NOFOLLOW) != 0)
    return fail_errno(errno, "Cannot give " + path + " to QEMU");
  return {};
}

bool create_open_directory(int parent, const std::string& name) {
  return (::mkdirat(parent, name.c_str(), 0755) == 0 || errno == EEXIST) &&
         ::fchmodat(parent, name.c_str(), 0755, 0) == 0;
}

} // namespace

outcome<void> expose_vfio_device(int directory, const std::string& name, uint32_t group, uid_t user) {
  auto own = "devices/" + name, link = own + "/iommu_group", number = std::to_string(group);
  ::unlinkat(directory, link.c_str(), 0);
  if (!create_open_directory(directory, "devices") || !create_open_directory(directory, own) ||
      ::symlinkat(("../../" + number).c_str(), directory, link.c_str()) != 0)
    return fail_errno(errno, "Cannot show the device " + name + " to QEMU");
  return copy_vfio_node(directory, "vfio", user).and_then([&] { return copy_vfio_node(directory, number, user); });
}

void hide_vfio_device(int directory, const std::string& name) {
  namespace fs = std::filesystem;
  fs::path top = "/proc/self/fd/" + std::to_string(directory);
  std::error_code ignored;
  fs::remove_all(top / "devices" / name, ignored);
  std::set<fs::path> needed{"devices"};
  for (auto& device : fs::directory_iterator{top / "devices", ignored})
    needed.insert({"vfio", fs::read_symlink(device.path() / "iommu_group", ignored).filename()});
  for (auto& node : fs::directory_iterator{top, ignored})
    if (!needed.contains(node.path().filename())) fs::remove(node.path(), ignored);
}

outcome<void> allow_locked_memory(pid_t process) {
  const rlimit all{RLIM_INFINITY, RLIM_INFINITY};
  if (::prlimit(process, RLIMIT_MEMLOCK, &all, nullptr) != 0)
    return fail_errno(errno, "Cannot let QEMU lock its memory");
  return {};
}

} // namespace troupe::qemu
