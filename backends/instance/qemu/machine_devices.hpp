#pragma once

#include "backends/instance/instance_driver.hpp"

#include <nlohmann/json.hpp>
#include <optional>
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
  bool block = false;  // a block device
  bool direct = false; // used without the host's cache
};
outcome<drive_file> open_drive(const drive_plan& plan);

/// QEMU's object of the file's bounds, with none set if the plan has none.
json limit_object(const drive_plan& plan);
json limit_values(uint64_t read_bytes, uint64_t read_ops, uint64_t write_bytes, uint64_t write_ops);
/// The drive below the device; `path` is how QEMU opens the file. Its content is never taken for another format.
json drive_backend(const drive_plan& plan, const drive_file& file, const std::string& path);
/// The device. `port`: what it is plugged into; unused by those on the SCSI controller, which need none.
outcome<json> drive_device(const drive_plan& plan, const std::string& port, std::optional<int> boot_index);
bool needs_port(const drive_plan& plan);

/// `bus`: as in the table of architectures. A `vhost_ready` NIC offers the guest only features that vhost-net has in
/// every kernel, so its state can be loaded on hosts with and without vhost-net. Only NICs in states of older releases
/// are not.
json nic_device(const nic_plan& plan, std::string_view bus, const std::string& port, bool vhost_ready);
/// Opens vhost-net once for each queue, if it is `wanted`. Empty: it is not wanted, or the host does not provide it.
/// Emulated VMs must not use it: QEMU would not notice when the kernel overwrites code that it has translated.
outcome<std::vector<unique_fd>> open_vhost_net(const nic_plan& plan, bool wanted, const char* node = "/dev/vhost-net");
/// `taps`, `vhosts`: names or numbers in QEMU of the descriptors of the tap's queues, and of vhost-net if it is used.
json nic_backend_object(const nic_plan& plan, const std::vector<std::string>& taps,
                        const std::vector<std::string>& vhosts);
inline const std::string& name_of(const nic_plan& nic) { return nic.device.empty() ? nic.name : nic.device; }

} // namespace troupe::qemu
