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
  bool usb = false;                  // a controller
  bool desktop = false;              // sound, USB redirection and the port of the SPICE agent
  bool generation_id = false;        // ACPI's VM generation ID
  bool emulated = false;             // disks, NICs, keyboard and pointer need no virtio drivers
  bool windows = false;              // the clock is in local time, and KVM offers Hyper-V's interfaces
  unsigned threads = 1;              // per core
  std::vector<numa_node> nodes = {}; // none, or at least two
  uint64_t memory_max = 0;           // bytes that hot-plug may reach; 0: there is no hot-plug
  uint32_t disk_mark = 0;            // see `open_drive`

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
/// The key of the generation ID, which is `volatile.uuid` as long as the VM has never gone back in time.
inline constexpr const char* generation_key = "volatile.uuid.generation";

/// The plan with its bus filled in.
drive_plan on_bus(drive_plan drive, const guest_hardware& hardware);
nic_plan on_bus(nic_plan nic, const guest_hardware& hardware);

} // namespace troupe::qemu
