#include "backends/instance/qemu/machine_devices.hpp"

#include "backends/instance/beneath.hpp"
#include "backends/instance/lxc/proc_facts.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <sys/stat.h>
#include <sys/syscall.h>

namespace troupe::qemu {
namespace {

constexpr size_t plain_name_max = 20; // QEMU's block nodes have names of 31 characters at most
constexpr size_t serial_max = 36;     // of a SCSI disk; others show the first 20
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

/// QEMU's own locks tell what others do with a file: byte 100 + n is locked by who has right n (1: to write), byte
/// 200 + n by who does not let others have it.
bool is_taken(int file, const drive_plan& plan, bool readonly) {
  constexpr off_t writes = 101, alone = 201;
  auto is_locked = [file](off_t byte) {
    struct flock lock {};
    lock.l_type = F_WRLCK;
    lock.l_whence = SEEK_SET;
    lock.l_start = byte;
    lock.l_len = 1;
    return ::fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
  };
  return (!readonly && is_locked(alone)) || (!plan.shared && is_locked(writes));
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

outcome<drive_file> open_drive(const drive_plan& plan) {
  bool readonly = plan.readonly || plan.kind == drive_kind::cdrom;
  int mode = (readonly ? O_RDONLY : O_RDWR) | O_CLOEXEC | O_NONBLOCK; // nothing here may be waited for
  drive_file out;
  out.fd = open_beneath(plan.file, plan.beneath, mode | O_DIRECT);
  out.direct = out.fd && plan.cache == "none";
  if (!out.fd && errno == EINVAL) out.fd = open_beneath(plan.file, plan.beneath, mode);
  if (!out.fd) return fail_errno(errno, "Device \"" + plan.device + "\": cannot open " + plan.file);
  struct stat st {};
  if (::fstat(out.fd.get(), &st) < 0) return fail_errno(errno, "Device \"" + plan.device + "\"");
  if (!S_ISREG(st.st_mode) && !S_ISBLK(st.st_mode))
    return refused(plan, plan.file + " is neither a file nor a block device");
  if (is_taken(out.fd.get(), plan, readonly))
    return fail(fault::in_use, "Device \"" + plan.device + "\": another virtual machine uses the disk");
  out.block = S_ISBLK(st.st_mode);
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

bool needs_port(const drive_plan& plan) { return plan.kind == drive_kind::disk && plan.bus != "virtio-scsi"; }

outcome<json> drive_device(const drive_plan& plan, const std::string& port, std::optional<int> boot_index) {
  json out{{"id", device_id(plan.device)}, {"drive", drive_node(plan.device)}};
  auto serial = ("lxd_" + plan.device).substr(0, serial_max); // what guests' own configurations look for
  if (boot_index) out["bootindex"] = *boot_index;
  if (plan.shared) out["share-rw"] = true;
  if (plan.kind == drive_kind::cdrom || plan.bus == "virtio-scsi") {
    out["driver"] = plan.kind == drive_kind::cdrom ? "scsi-cd" : "scsi-hd";
    out["bus"] = scsi_bus;
    out["serial"] = serial;
    out["device_id"] = serial.substr(0, 20); // what older QEMUs make of a long serial, and newer ones refuse to
    return out;
  }
  out["bus"] = port;
  if (plan.bus == "virtio-blk") {
    out["driver"] = "virtio-blk-pci";
    out["serial"] = serial.substr(0, 20);
  } else if (plan.bus == "nvme") {
    out["driver"] = "nvme";
    out["serial"] = serial.substr(0, 20);
  } else {
    return refused(plan, "there is no bus " + plan.bus);
  }
  return out;
}

json nic_device(const nic_plan& plan, std::string_view bus, const std::string& port, bool vhost_ready) {
  json out{{"driver", "virtio-net-" + std::string{bus}},
           {"id", device_id(name_of(plan))},
           {"netdev", nic_backend(name_of(plan))},
           {"mac", plan.hwaddr}};
  if (!port.empty()) out["bus"] = port;
  if (plan.mtu > 0) out["host_mtu"] = plan.mtu;
  if (!plan.offloads)
    for (auto* feature : {"csum", "host_tso4", "host_tso6", "host_ecn", "host_ufo"}) out[feature] = false;
  if (bus == "pci") {
    out["romfile"] = ""; // booting over the network is the firmware's own
    if (plan.queues.size() > 1) out["vectors"] = 2 * plan.queues.size() + 2;
  }
  if (plan.queues.size() > 1) out["mq"] = true;
  if (vhost_ready) out["queue_reset"] = false; // vhost-net of Linux 6.1 lacks it
  return out;
}

outcome<std::vector<unique_fd>> open_vhost_net(const nic_plan& plan, bool wanted, const char* node) {
  std::vector<unique_fd> out;
  while (wanted && out.size() < plan.queues.size()) {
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
