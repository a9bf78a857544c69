#include "backends/instance/qemu/machine_devices.hpp"

#include "backends/instance/beneath.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/disk_identity.hpp"
#include "backends/instance/qemu/vfio_nodes.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>

namespace troupe::qemu {
namespace {

constexpr size_t plain_name_max = 20; // QEMU's block nodes have names of 31 characters at most
constexpr const char* scsi_bus = "scsi.0";

/// FNV-1a: the same in every build, as names in a running machine have to be.
std::string digest(std::string_view text) {
  uint64_t hash = 14695981039346656037ULL;
  for (unsigned char c : text) hash = (hash ^ c) * 1099511628211ULL;
  std::string digits(16, '0');
  for (auto at = digits.rbegin(); at != digits.rend(); ++at, hash >>= 4) *at = "0123456789abcdef"[hash & 15];
  return digits;
}

bool is_plain(std::string_view name) {
  auto plain = [](unsigned char c) { return std::isalnum(c) || c == '-' || c == '_' || c == '.'; };
  return !name.empty() && name.size() <= plain_name_max && std::all_of(name.begin(), name.end(), plain);
}

/// Some hosts do not let anybody have it, others only root, which QEMU is not; and it does not fall back by itself.
bool has_io_uring() {
  auto bar = lxc::read_small("/proc/sys/kernel/io_uring_disabled"); // kernels before 6.6 have no such file
  if (!bar.empty() && bar[0] != '0') return false;
  io_uring_params parameters{};
  unique_fd ring{static_cast<int>(::syscall(SYS_io_uring_setup, 1, &parameters))};
  return static_cast<bool>(ring);
}

struct flock lock_of_byte(short type, off_t byte) {
  struct flock lock {};
  lock.l_type = type;
  lock.l_whence = SEEK_SET;
  lock.l_start = byte;
  lock.l_len = 1;
  return lock;
}

bool is_locked(int file, off_t byte) {
  auto lock = lock_of_byte(F_WRLCK, byte);
  return ::fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

off_t byte_of_mark(uint32_t mark) { return (off_t{1} << 32) + mark; }

/// QEMU's own locks show what others do with a file: byte 100 + n is locked by a process that has permission n (1: to
/// write), byte 200 + n by one that denies it to others.
bool is_taken(int file, const drive_plan& plan, bool readonly) {
  constexpr off_t writes = 101, alone = 201;
  return (!readonly && is_locked(file, alone)) || (!plan.shared && is_locked(file, writes));
}

json on_usb(json device, const std::string& place) {
  device["bus"] = usb_bus;
  device["port"] = place.substr(std::string_view{usb_prefix}.size());
  return device;
}

tl::unexpected<error> refused(const drive_plan& plan, const std::string& why) {
  return fail(fault::invalid, "Device \"" + plan.device + "\": " + why);
}

} // namespace

std::string part_name(std::string_view prefix, const std::string& device) {
  std::string name{prefix};
  // A digest cannot be mistaken for a plain name: those do not begin with a dot here.
  return name + (is_plain(device) && device.front() != '.' ? device : "." + digest(device));
}

std::string limit_group(const std::string& file) { return "limit-" + digest(file); }

bool has_disk_mark(const unique_fd& file, uint32_t mark) {
  return mark != 0 && is_locked(file.get(), byte_of_mark(mark));
}

outcome<drive_file> open_drive(const drive_plan& plan, uint32_t mark, bool takes_over) {
  bool readonly = plan.readonly || plan.kind == drive_kind::cdrom;
  int mode = (readonly ? O_RDONLY : O_RDWR) | O_CLOEXEC | O_NONBLOCK; // nothing here may be waited for
  drive_file out;
  out.fd = open_beneath(plan.file, plan.beneath, mode | O_DIRECT, plan.user);
  out.direct = out.fd && plan.cache == "none";
  if (!out.fd && errno == EINVAL) out.fd = open_beneath(plan.file, plan.beneath, mode, plan.user);
  if (!out.fd) return fail_errno(errno, "Device \"" + plan.device + "\": cannot open " + plan.file);
  struct stat st {};
  if (::fstat(out.fd.get(), &st) < 0) return fail_errno(errno, "Device \"" + plan.device + "\"");
  if (!S_ISREG(st.st_mode) && !S_ISBLK(st.st_mode))
    return refused(plan, plan.file + " is neither a file nor a block device");
  if (!takes_over && is_taken(out.fd.get(), plan, readonly))
    return fail(fault::in_use, "Device \"" + plan.device + "\": another virtual machine uses the disk");
  if (auto lock = lock_of_byte(F_RDLCK, byte_of_mark(mark)); mark != 0 && !readonly)
    ::fcntl(out.fd.get(), F_OFD_SETLK, &lock); // without it, a migration does not share the file
  out.block = S_ISBLK(st.st_mode);
  out.large_sectors = out.block && TRY(is_partitioned_for_large_sectors(out.fd));
  ::fcntl(out.fd.get(), F_SETFL, out.direct ? O_DIRECT : 0); // from 9.1 on QEMU takes it only as it will be used
  return out;
}

json limit_values(uint64_t read_bytes, uint64_t read_ops, uint64_t write_bytes, uint64_t write_ops) {
  return {{"bps-read", read_bytes}, {"iops-read", read_ops}, {"bps-write", write_bytes}, {"iops-write", write_ops}};
}

json limit_object(const drive_plan& plan) {
  return {{"qom-type", "throttle-group"},
          {"id", limit_group(plan.file)},
          {"limits", limit_values(plan.read_bytes, plan.read_ops, plan.write_bytes, plan.write_ops)}};
}

json drive_backend(const drive_plan& plan, const drive_file& file, const std::string& path) {
  bool readonly = plan.readonly || plan.kind == drive_kind::cdrom;
  json cache{{"direct", file.direct}, {"no-flush", plan.cache == "unsafe"}};
  json bottom{{"driver", file.block ? "host_device" : "file"},
              {"filename", path},
              {"aio", has_io_uring() ? "io_uring" : "threads"},
              {"cache", cache},
              {"read-only", readonly},
              {"discard", "unmap"}};
  json raw{{"driver", "raw"}, {"file", bottom}, {"cache", cache}, {"read-only", readonly}, {"discard", "unmap"}};
  return {{"driver", "throttle"},
          {"node-name", drive_node(plan.device)},
          {"throttle-group", limit_group(plan.file)},
          {"cache", cache},
          {"read-only", readonly},
          {"discard", "unmap"},
          {"file", raw}};
}

outcome<std::string> free_place_on(const std::string& bus, const guest_hardware& guest,
                                   const std::set<std::string>& taken) {
  bool usb = bus == "usb";
  if (!usb && !guest.arch().is_x86()) return fail(fault::unsupported, "Only x86_64 VMs have a SATA controller");
  if (usb && !guest.usb)
    return fail(fault::unsupported,
                guest.arch().is_pci()
                    ? "The VM was started without a USB controller; add the device while it is stopped"
                    : "VMs of this architecture have no USB controller");
  for (int port = usb ? first_free_usb_port : 0; port <= (usb ? usb_ports : sata_ports - 1); ++port)
    if (auto place = (usb ? usb_prefix : sata_prefix) + std::to_string(port); !taken.contains(place)) return place;
  return fail(fault::unsupported, std::string{"The VM has no free "} + (usb ? "USB" : "SATA") + " port");
}

// QEMU has such threads for virtio-ccw only under KVM.
json io_thread_of(const drive_plan& plan, const architecture& arch) {
  if (plan.bus != "virtio-blk" || !arch.is_pci()) return {};
  return {{"qom-type", "iothread"}, {"id", part_name("io-", plan.device)}};
}

outcome<std::vector<json>> drive_devices(const drive_plan& plan, const drive_file& file, const guest_hardware& guest,
                                         const std::string& place, std::optional<int> boot_index) {
  auto id = device_id(plan.device);
  const auto& arch = guest.arch();
  auto [serial, short_serial, identity] = serials_of(plan.device, guest);
  json out{{"id", id}, {"drive", drive_node(plan.device)}, {"serial", short_serial}};
  if (boot_index) out["bootindex"] = *boot_index;
  if (plan.shared) out["share-rw"] = true;
  bool is_cd = plan.kind == drive_kind::cdrom;
  if (file.large_sectors && !is_cd && plan.bus != "sata")
    out["logical_block_size"] = out["physical_block_size"] = large_sector_bytes;
  if (plan.bus == "virtio-scsi" || plan.bus == "usb") {
    out.update(
        {{"driver", is_cd ? "scsi-cd" : "scsi-hd"}, {"bus", scsi_bus}, {"serial", serial}, {"device_id", identity}});
    if (plan.bus == "virtio-scsi" && !place.empty()) out["scsi-id"] = std::stoi(place);
    if (plan.bus == "virtio-scsi") return std::vector<json>(1, out);
    out.update({{"id", usb_medium_id(plan.device)}, {"bus", id + ".0"}});
    return std::vector<json>{on_usb({{"driver", "usb-bot"}, {"id", id}, {"serial", short_serial}}, place), out};
  }
  if (!place.empty()) out["bus"] = place;
  if (plan.bus == "sata" && !is_cd && plan.readonly)
    return refused(plan, "a SATA disk cannot be read-only; set io.bus=usb");
  if (plan.bus == "sata")
    out["driver"] = is_cd ? "ide-cd" : "ide-hd";
  else if (plan.bus == "virtio-blk")
    out["driver"] = std::string{"virtio-blk-"} + arch.bus;
  else if (plan.bus == "nvme")
    out["driver"] = "nvme";
  else
    return refused(plan, "there is no bus " + plan.bus);
  if (auto thread = io_thread_of(plan, arch); !thread.is_null()) out["iothread"] = thread["id"];
  return std::vector<json>(1, out);
}

std::string function_id(const std::string& device, size_t function) {
  return function == 0 ? device_id(device) : part_name("function" + std::to_string(function) + "-", device);
}

outcome<std::vector<json>> pci_devices(const pci_plan& plan, const architecture& arch, const std::string& port) {
  if (!arch.ports) return fail(fault::unsupported, "PCI passthrough needs an x86_64 or aarch64 VM");
  std::vector<json> out;
  for (auto& function : plan.functions) {
    json device{{"driver", "vfio-pci"},
                {"id", function_id(plan.device, out.size())},
                {"bus", port},
                {"addr", "0." + std::to_string(out.size())},
                {"sysfsdev", vfio_device_path(function.name)}};
    if (plan.functions.size() > 1) device["multifunction"] = true;
    out.push_back(std::move(device));
  }
  return out;
}

outcome<unique_fd> open_usb_node(const node_plan& usb) {
  unique_fd node{::open(usb.path.c_str(), O_RDWR | O_CLOEXEC)};
  struct stat facts {};
  if (!node || ::fstat(node.get(), &facts) != 0) return fail_errno(errno, "Cannot open " + usb.path);
  if (S_ISCHR(facts.st_mode) && facts.st_rdev == makedev(usb.major, usb.minor)) return node;
  return fail(fault::invalid, usb.path + " is not the node of the USB device");
}

json usb_host_device(const node_plan& usb, const std::string& place, const std::string& path) {
  return on_usb({{"driver", "usb-host"}, {"id", usb_host_id(usb)}, {"hostdevice", path}}, place);
}

outcome<nic_plan> with_queues(nic_plan plan, const architecture& arch, size_t cpus) {
  if (!plan.add_queue || plan.bus != "virtio" || !arch.is_pci()) return plan;
  while (plan.queues.size() < std::min<size_t>(cpus, nic_queues_max))
    plan.queues.push_back(std::make_shared<unique_fd>(TRY(plan.add_queue())));
  return plan;
}

json nic_device(const nic_plan& plan, const guest_hardware& guest, const std::string& port, bool vhost_ready) {
  std::string_view bus = guest.arch().bus;
  json out{{"driver", "virtio-net-" + std::string{bus}},
           {"id", device_id(name_of(plan))},
           {"netdev", nic_backend(name_of(plan))},
           {"mac", plan.hwaddr}};
  if (!port.empty()) out["bus"] = port;
  if (bus == "pci" && !guest.nic_roms) out["romfile"] = ""; // UEFI has its own driver for virtio
  if (plan.bus == "e1000e") return out.update({{"driver", plan.bus}}), out;
  if (plan.mtu > 0) out["host_mtu"] = plan.mtu;
  if (!plan.offloads)
    for (auto* feature : {"csum", "host_tso4", "host_tso6", "host_ecn", "host_ufo"}) out[feature] = false;
  if (bus == "pci" && plan.queues.size() > 1) out["vectors"] = 2 * plan.queues.size() + 2;
  if (plan.queues.size() > 1) out["mq"] = true;
  if (vhost_ready && !guest.before_qemu_7_2) out["queue_reset"] = false; // vhost-net of Linux 6.1 lacks it
  return out;
}

outcome<std::vector<unique_fd>> open_vhost_net(const nic_plan& plan, bool wanted, const char* node) {
  std::vector<unique_fd> out;
  while (wanted && plan.bus != "e1000e" && out.size() < plan.queues.size()) {
    unique_fd vhost{::open(node, O_RDWR | O_CLOEXEC | O_NONBLOCK)};
    const int code = errno;
    // There is no node, no module behind it, or the daemon runs in a container that may not use it.
    const bool absent = code == ENOENT || code == ENODEV || code == ENXIO || code == EPERM || code == EACCES;
    if (!vhost && absent) return std::vector<unique_fd>{};
    if (!vhost) return fail_errno(code, "Device \"" + name_of(plan) + "\": cannot open " + node);
    out.push_back(std::move(vhost));
  }
  return out;
}

json nic_backend_object(const nic_plan& plan, const std::vector<std::string>& taps,
                        const std::vector<std::string>& vhosts) {
  json out{{"type", "tap"}, {"id", nic_backend(name_of(plan))}, {"vhost", !vhosts.empty()}};
  auto add = [&out](const std::string& option, const std::vector<std::string>& descriptors) {
    std::string list;
    for (const auto& each : descriptors) list += (list.empty() ? "" : ":") + each;
    if (!list.empty()) out[descriptors.size() > 1 ? option + "s" : option] = list;
  };
  add("fd", taps);
  add("vhostfd", vhosts);
  return out;
}

} // namespace troupe::qemu
