#pragma once

#include "backends/instance/instance_driver.hpp"
#include "backends/instance/qemu/architectures.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe::qemu {

/// The virtual hardware that was chosen when a VM booted. The VM keeps it until its next boot, also through saved
/// states and live migrations. The defaults are the hardware of releases that recorded none.
struct guest_hardware {
  struct numa_node {
    unsigned cpus = 0;
    uint64_t memory = 0; // bytes
    bool operator==(const numa_node&) const = default;
  };
  std::string architecture = "x86_64";
  bool usb = false;                                // a controller
  bool desktop = false;                            // sound, USB redirection and the port of the SPICE agent
  bool generation_id = false;                      // ACPI's VM generation ID
  bool emulated = false;                           // disks, NICs, keyboard and pointer need no virtio drivers
  bool windows = false;                            // the clock is in local time, and KVM offers Hyper-V's interfaces
  unsigned threads = 1;                            // per core
  std::vector<numa_node> nodes = {};               // none, or at least two
  uint64_t memory_max = 0;                         // bytes that hot-plug may reach; 0: there is no hot-plug
  uint32_t disk_mark = 0;                          // see `open_drive`
  bool lxd_serials = false, incus_serials = false; // whose serial numbers its disks have; neither: Troupe's first ones
  bool nic_roms = false;                           // to boot from a NIC for which the firmware has no driver
  bool before_qemu_7_2 = false;                    // of the QEMU that runs it now

  const struct architecture& arch() const { return *find_architecture(architecture); }
  bool operator==(const guest_hardware&) const = default;
};

nlohmann::json json_of(const guest_hardware& hardware);
/// Null gives the defaults. nullopt: the value is invalid.
std::optional<guest_hardware> guest_hardware_in(const nlohmann::json& from);

// A running VM has it in its run directory.
outcome<void> write_guest_hardware(const std::string& directory, const guest_hardware& hardware);
guest_hardware read_guest_hardware(const std::string& directory);

/// Whether `image.os` names Windows.
bool is_windows(const config_map& config);
/// The key that selects "virtio" or "emulated" devices.
inline constexpr const char* vm_devices_key = "image.vm_devices";
/// The key that selects the serial numbers of disks: "lxd", "incus", or "legacy", which is also that of a VM without
/// it.
inline constexpr const char* vm_serials_key = "image.vm_serials";
/// Its value for a VM that has this config on another server.
std::string serials_of_foreign(const config_map& config);
/// QEMU's machine type at the last boot. LXD refuses unknown volatile keys, but accepts any that ends in ".id".
inline constexpr const char* machine_type_key = "volatile.machine_type.id";
/// The key of the generation ID, which is `volatile.uuid` as long as the VM has never gone back in time.
inline constexpr const char* generation_key = "volatile.uuid.generation";

/// The plan with its bus filled in.
drive_plan on_bus(drive_plan drive, const guest_hardware& hardware);
nic_plan on_bus(nic_plan nic, const guest_hardware& hardware);

} // namespace troupe::qemu
