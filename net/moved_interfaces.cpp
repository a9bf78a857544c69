#include "net/moved_interfaces.hpp"

#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "net/guest_namespace.hpp"
#include "net/small_file.hpp"
#include "runtime/base/text.hpp"

#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <map>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>

namespace troupe {
namespace {

/// 0: the file does not exist.
ino_t inode_of(const std::string& path) {
  struct stat facts {};
  return ::stat(path.c_str(), &facts) == 0 ? facts.st_ino : 0;
}

std::string namespace_path_of(pid_t process) { return "/proc/" + std::to_string(process) + "/ns/net"; }

// Several network namespaces may share /run. Running containers keep their records across an upgrade, so the name
// stays.
std::string records_directory() { return "/run/troupe/loans/" + std::to_string(inode_of("/proc/thread-self/ns/net")); }

/// Locks the records against other threads and daemons.
outcome<unique_fd> lock_records() {
  std::error_code reported_below;
  std::filesystem::create_directories(records_directory(), reported_below);
  unique_fd directory{::open(records_directory().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!directory) return fail_errno(errno, "Cannot open " + records_directory());
  while (::flock(directory.get(), LOCK_EX) != 0)
    if (errno != EINTR) return fail_errno(errno, "Cannot lock " + records_directory());
  return directory;
}

struct interface_record {
  std::string name;         // of the interface on the host
  std::string mark;         // of the NIC that has it
  std::string kind;         // as the kernel names it; empty: hardware
  int index = 0;            // it keeps this in the container, unless another interface there has it
  pid_t container_init = 0; // 0: the namespace is not held

  std::string record_path() const { return records_directory() + '/' + name + ".link"; }
  std::string namespace_path() const { return records_directory() + '/' + name + ".namespace"; }
  bool is_abandoned() const {
    return container_init != 0 && inode_of(namespace_path_of(container_init)) != inode_of(namespace_path());
  }

  outcome<void> store() const {
    const auto lines = std::to_string(index) + '\n' + std::to_string(container_init) + '\n' + mark + '\n' + kind + '\n';
    TRY(update_file(record_path(), lines));
    return {};
  }

  /// nullopt: there is none.
  static outcome<std::optional<interface_record>> load(const std::string& name) {
    interface_record moved{name};
    std::ifstream file{moved.record_path()};
    if (!file && errno == ENOENT) return std::nullopt;
    file >> moved.index >> moved.container_init;
    file.ignore();
    if (!std::getline(file, moved.mark) || !std::getline(file, moved.kind))
      return fail(fault::backend_failed,
                  "Cannot read the record of the interface " + name + " in " + moved.record_path());
    return moved;
  }
};

// Removing the file also detaches the copies of the mount that other mount namespaces have.
outcome<void> release_namespace(interface_record& moved) {
  const auto path = moved.namespace_path();
  ::umount2(path.c_str(), MNT_DETACH); // it may not be mounted; if it stays mounted, the removal fails
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot release the namespace " + path);
  moved.container_init = 0;
  return moved.store();
}

// A guest can replace the interface by one of its own, with the same index and kind. On the host, a veth or a tunnel
// would then connect to that guest. It cannot create hardware, nor an interface whose other side is on the host.
outcome<bool> is_safe_on_host(nl_sock* inside, rtnl_link* link) {
  const auto kind = kind_of_link(link);
  if (kind.empty() || has_word("tun dummy can vcan", kind)) return true;
  return is_tied_to_host(link, TRY(host_namespace_id(inside)));
}

/// If its name was taken, liblxc has returned the interface under a temporary one. Returns whether that was so.
outcome<bool> restore_name(nl_sock* host, const interface_record& moved) {
  const auto link = netlink::link_at(host, moved.index);
  if (!link || kind_of_link(link.get()) != moved.kind) return false;
  if (!std::string_view{rtnl_link_get_name(link.get())}.starts_with("phys")) return false;
  TRY(move_link_to_host(host, link.get(), moved.name));
  return true;
}

/// Returns whether the interface is on the host now. liblxc may have moved it, or it may never have left.
outcome<bool> move_back(const interface_record& moved, bool is_guest_running) {
  const auto host = TRY(netlink::open_route_socket());
  const auto namesake = TRY(netlink::find_link(host.get(), moved.name));
  if (namesake && rtnl_link_get_ifindex(namesake.get()) == moved.index) return true;

  const auto inside = TRY(netlink::open_route_socket_in(moved.namespace_path()));
  const auto link = netlink::link_at(inside.get(), moved.index);
  if (!link || kind_of_link(link.get()) != moved.kind)
    return TRY(restore_name(host.get(), moved)) || namesake != nullptr;
  if (is_guest_running && !TRY(is_safe_on_host(inside.get(), link.get())))
    return fail(fault::wrong_state, "The guest may have replaced the interface " + moved.name +
                                        "; it returns to the host when the instance stops");
  // The kernel would move it under the guest's name, and only then refuse the renaming.
  if (namesake) return fail(fault::already_exists, "The host has another interface with the name " + moved.name);
  TRY(move_link_to_host(inside.get(), link.get(), moved.name));
  return true;
}

// The kernel would remove them only some time after the namespace is released, and the next boot needs their names.
outcome<void> delete_nics_in(const std::string& namespace_path) {
  const auto inside = TRY(netlink::open_route_socket_in(namespace_path));
  const auto links = TRY(netlink::dump_links(inside.get()));
  netlink::for_each<rtnl_link>(links, [&](rtnl_link* link) {
    // The deletion of a veth also deletes its peer, which then fails.
    if (has_word("veth macvlan ipvlan", kind_of_link(link))) rtnl_link_delete(inside.get(), link);
  });
  return {};
}

void keep_first_error(outcome<void>& first, const auto& next) {
  if (first && !next) first = tl::unexpected{next.error()};
}

struct abandoned_interfaces {
  std::map<ino_t, std::vector<interface_record>> by_namespace = {};
  outcome<void> unreadable = {};
};

abandoned_interfaces find_abandoned() {
  abandoned_interfaces found;
  std::error_code no_directory;
  for (const auto& entry : std::filesystem::directory_iterator{records_directory(), no_directory}) {
    if (entry.path().extension() != ".link") continue;
    const auto record = interface_record::load(entry.path().stem());
    keep_first_error(found.unreadable, record);
    const auto moved = record.value_or(std::nullopt);
    if (moved && moved->is_abandoned()) found.by_namespace[inode_of(moved->namespace_path())].push_back(*moved);
  }
  return found;
}

/// For the interfaces in the namespace of one exited container.
outcome<void> return_all(std::vector<interface_record> interfaces) {
  outcome<void> result;
  for (const auto& moved : interfaces) keep_first_error(result, move_back(moved, false));
  TRY(result);
  keep_first_error(result, delete_nics_in(interfaces.front().namespace_path()));
  for (auto& moved : interfaces) keep_first_error(result, release_namespace(moved));
  return result;
}

} // namespace

outcome<void> record_interface(const nic_link& nic) {
  const auto locked = TRY(lock_records());
  const auto socket = TRY(netlink::open_route_socket());
  const auto link = TRY(netlink::need_link(socket.get(), nic.parent));
  interface_record moved{nic.parent, nic.mark, std::string{kind_of_link(link.get())},
                         rtnl_link_get_ifindex(link.get())};
  return release_namespace(moved); // from an earlier move, after which the interface is back
}

outcome<void> hold_container_namespace(const nic_link& nic, pid_t init) {
  const auto locked = TRY(lock_records());
  auto moved = TRY(interface_record::load(nic.parent));
  if (!moved || moved->mark != nic.mark) return {};

  const auto path = moved->namespace_path();
  if (inode_of(path) != inode_of(namespace_path_of(init))) {
    TRY(release_namespace(*moved));
    const unique_fd mount_point{::open(path.c_str(), O_CREAT | O_RDONLY | O_CLOEXEC, 0600)};
    if (!mount_point || ::mount(namespace_path_of(init).c_str(), path.c_str(), nullptr, MS_BIND, nullptr) != 0)
      return fail_errno(errno, "Cannot keep the instance's network namespace for " + nic.parent);
  }
  moved->container_init = init;
  return moved->store();
}

outcome<void> record_interface_arrival(const nic_link& nic, pid_t init) {
  TRY(hold_container_namespace(nic, init));
  const auto locked = TRY(lock_records());
  auto moved = TRY(interface_record::load(nic.parent));
  if (!moved || moved->mark != nic.mark || moved->container_init != init) return {};
  const auto inside = TRY(netlink::open_route_socket_in(moved->namespace_path()));
  const auto named = TRY(netlink::find_link(inside.get(), nic.name));
  if (named && kind_of_link(named.get()) == moved->kind) moved->index = rtnl_link_get_ifindex(named.get());
  return moved->store();
}

outcome<bool> return_interface(const nic_link& nic) {
  const auto locked = TRY(lock_records());
  auto moved = TRY(interface_record::load(nic.parent));
  if (!moved) return false;
  if (moved->mark != nic.mark || moved->container_init == 0) return true; // this NIC does not have it

  if (!TRY(move_back(*moved, true)))
    return fail(fault::wrong_state, "The guest has deleted the interface " + nic.parent +
                                        ", or moved it to another namespace; stop the instance to remove this device");
  TRY(release_namespace(*moved));
  return true;
}

outcome<void> return_abandoned_interfaces() {
  if (const auto found = find_abandoned(); found.by_namespace.empty()) return found.unreadable;
  const auto locked = TRY(lock_records());
  auto [by_namespace, result] = find_abandoned();
  for (const auto& [inode, interfaces] : by_namespace) keep_first_error(result, return_all(interfaces));
  return result;
}

void forget_interface(const nic_link& nic) {
  const auto locked = lock_records();
  const interface_record files{nic.parent};
  const auto moved = interface_record::load(nic.parent);
  const bool is_unused = moved ? *moved && (*moved)->mark == nic.mark && (*moved)->container_init == 0
                               : inode_of(files.namespace_path()) == 0; // a damaged record that holds nothing
  if (is_unused) ::unlink(files.record_path().c_str());
}

} // namespace troupe
