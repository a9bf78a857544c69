#include "cli/migrate/host_mounts.hpp"
#include "cli/migrate/source.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>

namespace troupe {
namespace {

constexpr std::string_view network_file_systems = "nfs* cifs smb3 ceph 9p virtiofs glusterfs fuse.sshfs fuse.glusterfs";
// Nobody expects these in a copy.
constexpr std::string_view volatile_file_systems =
    "tmpfs ramfs devtmpfs devpts proc sysfs cgroup* securityfs selinuxfs pstore efivarfs bpf autofs mqueue hugetlbfs "
    "debugfs tracefs configfs fusectl binfmt_misc nsfs nfsd rpc_pipefs squashfs fuse.lxcfs fuse.portal fuse.gvfsd-fuse";

bool holds_host_data(const host_mount& mount) {
  return mount.type == "zfs" || (!mount.disks.empty() && !has_word("squashfs iso9660 udf", mount.type));
}

// The guest keeps the names of its disks, and finds them with the drivers that its initramfs has.
std::string bus_of_disk(const std::string& name) {
  std::error_code none;
  if (name.starts_with("vd")) return "virtio-blk";
  if (name.starts_with("nvme")) return "nvme";
  return std::filesystem::canonical("/sys/block/" + name, none).string().find("/ata") != std::string::npos ? "sata"
                                                                                                           : "";
}

outcome<source_disk> host_disk(const std::string& name) {
  auto blocks = TRY(device_blocks(name));
  return source_disk{std::move(blocks), name, bus_of_disk(name)};
}

std::vector<source_nic> host_nics() {
  std::vector<source_nic> out;
  for (auto& each : std::filesystem::directory_iterator{"/sys/class/net"})
    if (std::filesystem::exists(each.path() / "device") && read_whole_file(each.path() / "type") == "1\n" &&
        read_whole_file(each.path() / "operstate") != "down\n")
      out.push_back(
          {each.path().filename(), std::string{trimmed(read_whole_file(each.path() / "address").value_or(""))}});
  std::ranges::sort(out, {}, &source_nic::name);
  return out;
}

outcome<void> add_host_disks(migration_source& out) {
  auto mounts = TRY(host_mounts());
  std::vector<std::string> names;
  auto add = [&](const std::set<std::string>& disks) {
    for (auto& name : disks)
      if (!matches_key("loop* zram* ram* sr*", name) && std::ranges::count(names, name) == 0) names.push_back(name);
  };
  for (auto* point : {"/boot/efi", "/efi", "/boot", "/"})
    for (auto& mount : mounts)
      if (mount.point == point) add(mount.disks);
  if (names.empty())
    return fail(fault::unsupported,
                "The disks below / are not known; give the boot disk as the source, and others with --disk");
  for (auto& mount : mounts) {
    if (holds_host_data(mount)) add(mount.disks);
    if (mount.type == "zfs")
      out.notes.push_back(mount.point + " is copied only if you add the disks of its zpool with --disk");
  }
  for (auto& area : host_swap_areas())
    if (struct stat facts{}; stat(area.c_str(), &facts) == 0 && S_ISBLK(facts.st_mode)) add(disks_below(facts.st_rdev));
  for (auto& name : names) out.disks.push_back(TRY(host_disk(name)));
  bool is_uefi = std::filesystem::exists("/sys/firmware/efi");
  if (is_uefi || out.architecture == "x86_64") out.config["boot.mode"] = is_uefi ? "uefi-nosecureboot" : "bios";
  if (is_uefi) out.uefi_variables = host_boot_entries();
  return {};
}

} // namespace

outcome<migration_source> describe_directory(const std::string& path) {
  migration_source out;
  auto& tree = out.tree.emplace(source_tree{std::filesystem::canonical(path)});
  auto prefix = tree.root == "/" ? "/" : tree.root + '/';
  std::map<std::string, host_mount> topmost;
  for (auto mounts = TRY(host_mounts()); auto& mount : mounts) topmost[mount.point] = mount;
  for (auto& [point, mount] : topmost) {
    if (!point.starts_with(prefix) || point == tree.root || holds_host_data(mount)) continue;
    bool is_remote = matches_key(network_file_systems, mount.type); // it may hang
    std::error_code unseen;
    tree.left_out[point.substr(prefix.size())] =
        is_remote || mount.type == "autofs" || !std::filesystem::is_regular_file(point, unseen);
    if (!matches_key(volatile_file_systems, mount.type))
      out.notes.push_back(point + " is a mount of the type " + mount.type + ", and is not copied");
  }
  for (auto& area : host_swap_areas())
    if (area.starts_with(prefix)) tree.left_out[area.substr(prefix.size())] = false;
  return out;
}

outcome<migration_source> describe_host(bool as_vm) {
  auto out = TRY(as_vm ? migration_source{} : describe_directory("/"));
  utsname names{};
  struct sysinfo facts {};
  if (uname(&names) != 0 || sysinfo(&facts) != 0) return fail_errno(errno, "Cannot describe this host");
  out.architecture = names.machine;
  out.nics = host_nics();
  constexpr uint64_t step_mib = 128; // the kernel does not count the memory that it has reserved
  auto mib = (uint64_t{facts.totalram} * facts.mem_unit >> 20) * 104 / 100;
  out.config = {{"limits.cpu", std::to_string(get_nprocs())},
                {"limits.memory", std::to_string((mib + step_mib - 1) / step_mib * step_mib) + "MiB"}};
  if (as_vm) TRY(add_host_disks(out));
  return out;
}

outcome<source_disk> open_source_disk(const std::string& path) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0) return fail_errno(errno, "Cannot find " + path);
  if (S_ISREG(facts.st_mode))
    return image_blocks(path).map([](block_source_ptr blocks) { return source_disk{std::move(blocks)}; });
  if (!S_ISBLK(facts.st_mode)) return fail(fault::invalid, path + " is neither a disk nor a disk image");
  auto device = std::filesystem::canonical("/sys/dev/block/" + std::to_string(major(facts.st_rdev)) + ':' +
                                           std::to_string(minor(facts.st_rdev)));
  if (std::filesystem::exists(device / "partition"))
    return fail(fault::invalid,
                path + " is a partition; give its disk, /dev/" + device.parent_path().filename().string());
  return host_disk(device.filename());
}

} // namespace troupe
