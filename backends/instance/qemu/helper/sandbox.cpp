#include "backends/instance/qemu/helper/sandbox.hpp"

#include "backends/helper/confinement.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/vfio_nodes.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <fcntl.h>
#include <grp.h>
#include <sched.h>
#include <sstream>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

using namespace confinement;

// What QEMU reads by path; the rest it gets as descriptors. What this host has not is left out.
constexpr const char* readable[] = {
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/usr/share/qemu",
    "/usr/share/OVMF",
    "/usr/share/AAVMF",
    "/usr/share/seabios",
    "/usr/share/seavgabios",
    "/usr/share/ipxe",
    "/usr/share/qemu-kvm",
    "/usr/local/lib",
    "/usr/local/share/qemu",
    "/usr/share/qemu-efi-aarch64",
};
constexpr unsigned null_major = 1, null_minor = 3, kvm_major = 10, kvm_minor = 232;
constexpr rlim_t files_max = 65536; // open ones of who serves a folder: each that the guest knows

/// A tmpfs that nobody else sees, and that goes away with the last process in the sandbox.
outcome<unique_fd> private_tmpfs(const sandbox_plan& plan, bool for_guest_memory) {
  const char* size = for_guest_memory ? "0" : "64k";
  auto create = [size] { return new_mount("tmpfs", {{"size", size}, {"mode", "0700"}}, data_attributes); };
  // In pages of 4 KiB the kernel takes ten times as long to hand out memory. It may have been built without huge pages.
  auto mount = for_guest_memory
                   ? new_mount("tmpfs", {{"size", size}, {"mode", "0700"}, {"huge", "within_size"}}, data_attributes)
                   : create();
  if (!mount && for_guest_memory) mount = create();
  if (mount) TRY(check(fchownat(mount->get(), "", plan.identity, plan.identity, AT_EMPTY_PATH) == 0, "chown"));
  return mount;
}

/// With the devices that the VM boots with. The daemon adds others while it runs.
outcome<unique_fd> vfio_tmpfs(const sandbox_plan& plan) {
  auto mount = TRY(new_mount("tmpfs", {{"size", "64k"}, {"mode", "0755"}}, MOUNT_ATTR_NOSUID | MOUNT_ATTR_NOEXEC));
  unique_fd list{plan.run_directory < 0 ? -1 : openat(plan.run_directory, vfio_list, O_RDONLY | O_CLOEXEC)};
  if (!list) return mount;
  std::istringstream lines(TRY(read_all(list.get(), vfio_list)));
  uint32_t group = 0;
  for (std::string name; lines >> name >> group;) TRY(expose_vfio_device(mount.get(), name, group, plan.identity));
  TRY(allow_locked_memory(0));
  return mount;
}

outcome<std::vector<mount_point>> sandbox_mounts(const sandbox_plan& plan, const unique_fd& root) {
  auto mounts = TRY(copy_host_paths(root, {std::begin(readable), std::end(readable)}));
  auto add = [&](const std::string& path, outcome<unique_fd> created) {
    return std::move(created).map([&](unique_fd mount) { mounts.push_back({path, std::move(mount)}); });
  };
  TRY(add(plan.program, copy_mount(AT_FDCWD, plan.program, system_attributes)));
  if (!plan.boot.empty()) TRY(add("/boot", copy_mount(AT_FDCWD, plan.boot, system_attributes)));
  if (plan.run_directory >= 0 && faccessat(plan.run_directory, agent_share, F_OK, 0) == 0)
    TRY(add(std::string{"/"} + agent_share, copy_mount(plan.run_directory, agent_share, system_attributes)));
  TRY(add("/run", private_tmpfs(plan, false)));
  if (plan.shared < 0) {
    if (const char* zone = "/etc/localtime"; access(zone, R_OK) == 0) // for the clock of Windows
      TRY(add(zone, copy_mount(AT_FDCWD, zone, system_attributes)));
    TRY(add(memory_folder, private_tmpfs(plan, true)));
    TRY(add(vfio_directory, vfio_tmpfs(plan)));
  } else {
    TRY(add("/proc", new_mount("proc", {}, data_attributes))); // of the PID namespace whose first process this is
    // Ubuntu's AppArmor profile of swtpm allows only a few directories.
    mounts.push_back(
        {plan.program.ends_with("/swtpm") ? "/tmp" : "/shared", unique_fd{fcntl(plan.shared, F_DUPFD_CLOEXEC, 0)}});
  }
  return mounts;
}

/// In the working directory. QEMU locks its disks only if it finds /dev/null to try that on. /dev/kvm is a node of its
/// own, because the host's belongs to root.
outcome<void> add_devices(const sandbox_plan& plan) {
  if (plan.shared >= 0) return {}; // virtiofsd needs none
  TRY(check(mkdir("dev", 0755) == 0 && mknod("dev/null", S_IFCHR | 0666, makedev(null_major, null_minor)) == 0,
            "/dev/null"));
  if (!plan.kvm) return {};
  TRY(check(mknod("dev/kvm", S_IFCHR | 0600, makedev(kvm_major, kvm_minor)) == 0, "/dev/kvm"));
  return check(chown("dev/kvm", plan.identity, plan.identity) == 0, "/dev/kvm");
}

outcome<void> enter_qemu_root(const sandbox_plan& plan) {
  auto root = TRY(new_mount("tmpfs", {{"size", "64k"}, {"mode", "0755"}}, MOUNT_ATTR_NOSUID));
  auto mounts = TRY(sandbox_mounts(plan, root));
  return enter_root(root, mounts, [&] { return add_devices(plan); });
}

/// It has all rights over what the namespace has, which is a range of ids, and none over the host.
outcome<void> become_root_of(int users) {
  const rlimit files{files_max, files_max};
  static_cast<void>(setrlimit(RLIMIT_NOFILE, &files)); // the host may be stricter
  TRY(check(setns(users, CLONE_NEWUSER) == 0, "user namespace"));
  TRY(check(setgroups(0, nullptr) == 0 && setresgid(0, 0, 0) == 0 && setresuid(0, 0, 0) == 0, "identity"));
  return check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "no new privileges");
}

} // namespace

outcome<void> enter_sandbox(const sandbox_plan& plan) {
  umask(0);
  TRY(enter_qemu_root(plan));
  umask(077);
  const rlimit no_core{0, 0};
  TRY(check(setrlimit(RLIMIT_CORE, &no_core) == 0, "core files"));
  return plan.users < 0 ? drop_rights(plan.identity, plan.identity, {}) : become_root_of(plan.users);
}

} // namespace troupe::qemu
