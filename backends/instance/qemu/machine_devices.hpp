#pragma once

#include "backends/instance/qemu/guest_hardware.hpp"

#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>

namespace troupe::qemu {

using json = nlohmann::json;

// Parts of a machine as QEMU wants to be told of them: the same objects on its command line and over QMP. Every name in
// QEMU follows from the name in the configuration, or from the file, so whoever finds a machine knows them too.

/// What QEMU takes for a name: `prefix` and the device's own, if it is one, or a digest of it.
std::string part_name(std::string_view prefix, const std::string& device);

inline std::string device_id(const std::string& device) { return part_name("dev-", device); }
inline std::string drive_node(const std::string& device) { return part_name("drive-", device); }
inline std::string nic_backend(const std::string& device) { return part_name("net-", device); }
/// The bounds of I/O on a file, whichever drive shows it.
std::string limit_group(const std::string& file);

/// A drive's file as it was opened.
struct drive_file {
  unique_fd fd;
  bool block = false;         // a block device
  bool direct = false;        // used without the host's cache
  bool large_sectors = false; // of 4096 bytes
};
/// `in_use`: another VM has it, unless this one `takes_over` from that. A `mark` other than 0 is a lock that lasts as
/// long as the file is open. The target of a live migration recognizes the source's own file by it.
outcome<drive_file> open_drive(const drive_plan& plan, uint32_t mark = 0, bool takes_over = false);
bool has_disk_mark(const unique_fd& file, uint32_t mark);

// The controllers that drives and USB devices can be on, and how the names of their places begin.
constexpr const char *usb_controller = "qemu_usb", *usb_bus = "qemu_usb.0"; // as in LXD, for raw.qemu
constexpr const char *port_prefix = "port", *sata_prefix = "ide.", *usb_prefix = "usb", *any_place = "any";
constexpr int sata_ports = 6, usb_ports = 15, first_free_usb_port = 6;
/// The first place on "sata" or "usb" that is not `taken`. `unsupported`: there is none.
outcome<std::string> free_place_on(const std::string& bus, const guest_hardware& guest,
                                   const std::set<std::string>& taken);

/// QEMU's object of the file's bounds, with none set if the plan has none.
json limit_object(const drive_plan& plan);
json limit_values(uint64_t read_bytes, uint64_t read_ops, uint64_t write_bytes, uint64_t write_ops);
/// The drive below the device; `path` is how QEMU opens the file. Its content is never taken for another format.
json drive_backend(const drive_plan& plan, const drive_file& file, const std::string& path);
/// The device, and for USB a second one that is plugged into it. `plan`: with its bus (`on_bus`). `place`: see
/// `place_of`; empty: QEMU finds one.
outcome<std::vector<json>> drive_devices(const drive_plan& plan, const drive_file& file, const guest_hardware& guest,
                                         const std::string& place, std::optional<int> boot_index);
inline bool needs_port(const drive_plan& plan) { return plan.bus == "virtio-blk" || plan.bus == "nvme"; }
inline std::string usb_medium_id(const std::string& device) { return part_name("medium-", device); }
/// The thread that serves a drive apart from QEMU's main loop; null if it has none of its own.
json io_thread_of(const drive_plan& plan, const architecture& arch);

constexpr size_t functions_max = 8;
/// The id of one function of a PCI device of the host.
std::string function_id(const std::string& device, size_t function);
/// All its functions, in order.
outcome<std::vector<json>> pci_devices(const pci_plan& plan, const architecture& arch, const std::string& port);
inline std::string usb_host_id(const node_plan& usb) { return "usb-" + std::to_string(usb.minor); }
outcome<unique_fd> open_usb_node(const node_plan& usb);
/// `path`: by which QEMU opens the node.
json usb_host_device(const node_plan& usb, const std::string& place, const std::string& path);

constexpr unsigned nic_queues_max = 16;
/// The NIC with a queue for each of so many vCPUs, as far as it can have several. `plan`: with its bus.
outcome<nic_plan> with_queues(nic_plan plan, const architecture& arch, size_t cpus);
/// `bus`: as in the table of architectures. A `vhost_ready` NIC offers the guest only features that vhost-net has in
/// every kernel, so its state can be loaded on hosts with and without vhost-net. Only NICs in states of older releases
/// are not.
json nic_device(const nic_plan& plan, const guest_hardware& guest, const std::string& port, bool vhost_ready);
/// Opens vhost-net once for each queue, if it is `wanted`. Empty: it is not wanted, or the host does not provide it.
/// Emulated VMs must not use it: QEMU would not notice when the kernel overwrites code that it has translated.
outcome<std::vector<unique_fd>> open_vhost_net(const nic_plan& plan, bool wanted, const char* node = "/dev/vhost-net");
/// `taps`, `vhosts`: names or numbers in QEMU of the descriptors of the tap's queues, and of vhost-net if it is used.
json nic_backend_object(const nic_plan& plan, const std::vector<std::string>& taps,
                        const std::vector<std::string>& vhosts);
inline const std::string& name_of(const nic_plan& nic) { return nic.device.empty() ? nic.name : nic.device; }

} // namespace troupe::qemu
