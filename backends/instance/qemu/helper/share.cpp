#include "backends/instance/qemu/helper/share.hpp"

#include "backends/instance/helper/user_namespace.hpp"

#include <cerrno>
#include <fcntl.h>
#include <linux/mount.h>
#include <sys/mount.h>

namespace troupe::qemu {

outcome<shared_folder> open_shared(const start_order& order) {
  auto has = [&](char flag) { return order.flags.find(flag) != std::string::npos; };
  shared_folder out;
  auto users = open_user_namespace({order.map, order.map});
  if (!users) return tl::unexpected{users.error()};
  out.users = std::move(*users);
  unsigned deep = has(is_recursive) ? AT_RECURSIVE : 0;
  out.mount.reset(open_tree(directory_descriptor, "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | deep));
  if (!out.mount) return fail_errno(errno, "Cannot clone the mount of the shared directory");
  mount_attr wanted{};
  wanted.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
  wanted.propagation = MS_SLAVE; // what is unmounted on the host goes here, too
  if (has(is_readonly)) wanted.attr_set |= MOUNT_ATTR_RDONLY;
  if (has(is_shifted)) {
    wanted.attr_set |= MOUNT_ATTR_IDMAP;
    wanted.userns_fd = static_cast<uint64_t>(out.users.get());
  }
  if (mount_setattr(out.mount.get(), "", AT_EMPTY_PATH | deep, &wanted, sizeof wanted) == 0) return out;
  if (errno == EINVAL && has(is_shifted))
    return fail(fault::unsupported, "The kernel cannot map the ids of the directory's file system");
  return fail_errno(errno, "Cannot protect the mount of the directory");
}

} // namespace troupe::qemu
