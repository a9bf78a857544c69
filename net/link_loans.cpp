#include "net/link_loans.hpp"

#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "net/guest_namespace.hpp"
#include "net/small_file.hpp"
#include "runtime/base/text.hpp"

#include <fcntl.h>
#include <filesystem>
#include <fstream>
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

// Several network namespaces may share /run.
std::string loans_directory() { return "/run/troupe/loans/" + std::to_string(inode_of("/proc/thread-self/ns/net")); }

/// Locks the records against other threads and daemons.
outcome<unique_fd> lock_loans() {
  std::error_code reported_below;
  std::filesystem::create_directories(loans_directory(), reported_below);
  unique_fd directory{::open(loans_directory().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!directory) return fail_errno(errno, "Cannot open " + loans_directory());
  while (::flock(directory.get(), LOCK_EX) != 0)
    if (errno != EINTR) return fail_errno(errno, "Cannot lock " + loans_directory());
  return directory;
}

struct link_loan {
  std::string name;   // of the interface on the host
  std::string mark;   // of the NIC that has it
  std::string kind;   // as the kernel names it; empty: hardware
  int index = 0;      // it keeps this in the container, unless another interface there has it
  pid_t borrower = 0; // the container's init; 0: the namespace is not held

  std::string record_path() const { return loans_directory() + '/' + name + ".link"; }
  std::string namespace_path() const { return loans_directory() + '/' + name + ".namespace"; }
  bool is_abandoned() const {
    return borrower != 0 && inode_of(namespace_path_of(borrower)) != inode_of(namespace_path());
  }

  outcome<void> store() const {
    const auto lines = std::to_string(index) + '\n' + std::to_string(borrower) + '\n' + mark + '\n' + kind + '\n';
    TRY(update_file(record_path(), lines));
    return {};
  }

  static std::optional<link_loan> load(const std::string& name) {
    link_loan loan{name};
    std::ifstream record{loan.record_path()};
    record >> loan.index >> loan.borrower;
    record.ignore();
    if (!std::getline(record, loan.mark) || !std::getline(record, loan.kind)) return std::nullopt;
    return loan;
  }
};

// Removing the file also detaches the copies of the mount that other mount namespaces have.
outcome<void> release_namespace(link_loan& loan) {
  ::umount2(loan.namespace_path().c_str(), MNT_DETACH);
  ::unlink(loan.namespace_path().c_str());
  loan.borrower = 0;
  return loan.store();
}

// A guest can replace the interface by one of its own, with the same index and kind. On the host, a veth or a tunnel
// would then connect to that guest. It cannot create hardware, nor an interface whose other side is on the host.
outcome<bool> is_safe_on_host(nl_sock* inside, rtnl_link* link) {
  const auto kind = kind_of_link(link);
  if (kind.empty() || has_word("tun dummy can vcan", kind)) return true;
  return is_tied_to_host(link, TRY(host_namespace_id(inside)));
}

/// Returns whether the interface is on the host now. liblxc may have moved it, or it may never have left.
outcome<bool> move_loan_back(const link_loan& loan, bool is_guest_running) {
  const auto host = TRY(netlink::open_route_socket());
  const auto namesake = TRY(netlink::find_link(host.get(), loan.name));
  if (namesake && rtnl_link_get_ifindex(namesake.get()) == loan.index) return true;

  const auto inside = TRY(netlink::open_route_socket_in(loan.namespace_path()));
  const auto link = netlink::link_at(inside.get(), loan.index);
  if (!link || kind_of_link(link.get()) != loan.kind) return namesake != nullptr;
  if (is_guest_running && !TRY(is_safe_on_host(inside.get(), link.get())))
    return fail(fault::wrong_state, "The guest may have replaced the interface " + loan.name +
                                        "; it returns to the host when the instance stops");
  TRY(move_link_to_host(inside.get(), link.get(), loan.name));
  return true;
}

// The kernel would remove them only some time after the namespace is released, and the next boot needs their names.
void delete_nics_in(const std::string& namespace_path) {
  const auto inside = netlink::open_route_socket_in(namespace_path);
  if (!inside) return;
  const auto links = netlink::dump_links(inside->get());
  if (!links) return;
  netlink::for_each<rtnl_link>(*links, [&](rtnl_link* link) {
    if (has_word("veth macvlan ipvlan", kind_of_link(link))) rtnl_link_delete(inside->get(), link);
  });
}

std::vector<link_loan> abandoned_loans() {
  std::vector<link_loan> loans;
  std::error_code no_directory;
  for (const auto& entry : std::filesystem::directory_iterator{loans_directory(), no_directory})
    if (const auto loan = entry.path().extension() == ".link" ? link_loan::load(entry.path().stem()) : std::nullopt)
      if (loan->is_abandoned()) loans.push_back(*loan);
  return loans;
}

} // namespace

outcome<void> record_link_loan(const nic_link& nic) {
  const auto locked = TRY(lock_loans());
  const auto socket = TRY(netlink::open_route_socket());
  const auto link = TRY(netlink::need_link(socket.get(), nic.parent));
  link_loan loan{nic.parent, nic.mark, std::string{kind_of_link(link.get())}, rtnl_link_get_ifindex(link.get())};
  return release_namespace(loan); // of an earlier loan, whose interface is back
}

outcome<void> hold_borrower_namespace(const nic_link& nic, pid_t init) {
  const auto locked = TRY(lock_loans());
  auto loan = link_loan::load(nic.parent);
  if (!loan || loan->mark != nic.mark) return {};

  const auto path = loan->namespace_path();
  if (inode_of(path) != inode_of(namespace_path_of(init))) {
    TRY(release_namespace(*loan));
    const unique_fd mount_point{::open(path.c_str(), O_CREAT | O_RDONLY | O_CLOEXEC, 0600)};
    if (!mount_point || ::mount(namespace_path_of(init).c_str(), path.c_str(), nullptr, MS_BIND, nullptr) != 0)
      return fail_errno(errno, "Cannot keep the instance's network namespace for " + nic.parent);
  }
  loan->borrower = init;
  return loan->store();
}

outcome<void> record_link_arrival(const nic_link& nic, pid_t init) {
  TRY(hold_borrower_namespace(nic, init));
  const auto locked = TRY(lock_loans());
  auto loan = link_loan::load(nic.parent);
  if (!loan || loan->mark != nic.mark || loan->borrower != init) return {};
  const auto inside = TRY(netlink::open_route_socket_in(loan->namespace_path()));
  const auto named = TRY(netlink::find_link(inside.get(), nic.name));
  if (named && kind_of_link(named.get()) == loan->kind) loan->index = rtnl_link_get_ifindex(named.get());
  return loan->store();
}

outcome<bool> take_back_link(const nic_link& nic) {
  const auto locked = TRY(lock_loans());
  auto loan = link_loan::load(nic.parent);
  if (!loan) return false;
  if (loan->mark != nic.mark || loan->borrower == 0) return true; // this NIC does not have it

  if (!TRY(move_loan_back(*loan, true)))
    return fail(fault::wrong_state, "The guest has deleted the interface " + nic.parent +
                                        ", or moved it to another namespace; stop the instance to remove this device");
  TRY(release_namespace(*loan));
  return true;
}

outcome<void> take_back_abandoned_links() {
  if (abandoned_loans().empty()) return {};
  const auto locked = TRY(lock_loans());
  auto loans = abandoned_loans();
  outcome<void> result;
  for (const auto& loan : loans)
    if (const auto moved = move_loan_back(loan, false); !moved && result) result = tl::unexpected{moved.error()};
  TRY(result); // the namespaces stay, and the interfaces in them

  for (auto& loan : loans) {
    delete_nics_in(loan.namespace_path());
    TRY(release_namespace(loan));
  }
  return {};
}

void forget_link_loan(const nic_link& nic) {
  const auto locked = lock_loans();
  const auto loan = link_loan::load(nic.parent);
  if (loan && loan->mark == nic.mark && loan->borrower == 0) ::unlink(loan->record_path().c_str());
}

} // namespace troupe
