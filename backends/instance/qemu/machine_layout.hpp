#pragma once

#include "backends/instance/qemu/guest_hardware.hpp"
#include "backends/instance/qemu/hardware_layout.hpp"
#include "backends/instance/qemu/machine_processor.hpp"

#include <map>

namespace troupe::qemu {

/// What a running machine is made of where that does not follow from its plan: devices came and went since it began. A
/// saved state fits only into a machine of the same layout.
struct machine_layout {
  std::string type;                          // with its version: "pc-q35-7.2"
  std::string uuid;                          // `boot_plan::uuid`
  uint64_t memory = 0;                       // bytes that it began with
  unsigned cpus = 0;                         // that it began with: its disks have so many queues
  unsigned cpus_now = 0, cpus_most = 0;      // with those that came while it ran; that it may get
  int ports = 0;                             // for devices that come and go
  std::map<std::string, std::string> places; // those devices by their ids; see `place_of`
  abilities processor = {};                  // of older daemons: empty, and not judged
  bool emulated = false;                     // it ran without KVM, and resumes without it
  std::set<std::string> vhost_ready = {};    // ids of the NICs that may use vhost-net; see nic_device
  hardware_layout hardware = hardware_layout::legacy;
  guest_hardware guest = {};
  struct dimm {
    uint64_t size = 0, address = 0;
  };
  std::vector<dimm> dimms = {};                // hot-plugged memory, by slot
  std::map<std::string, unsigned> queues = {}; // of the NICs that have several
  struct disk {
    uint64_t size = 0;
    bool readonly = false;
  };
  std::map<std::string, disk> disks = {}; // by their ids; older releases recorded none
};

outcome<machine_layout> read_layout(qmp_client& of, const guest_hardware& guest);
/// Where a device is plugged in: a PCIe port ("port3"), its number on the SCSI controller ("2"), a port of SATA
/// ("ide.0") or USB ("usb6"), or "any" on an architecture without ports.
outcome<std::string> place_of(qmp_client& of, const std::string& device);

/// As text, for whoever starts the machine anew. `corrupt`: that is no layout; QEMU, which may be its guest's, could
/// write to where it was kept.
std::string to_text(const machine_layout& layout);
outcome<machine_layout> parse_layout(std::string_view text);

/// `wrong_state`, with the device: a VM with these devices is another one. `devices`: by their ids, how the name of
/// their place begins; empty for the SCSI controller.
outcome<void> check_fit(const machine_layout& layout, const std::map<std::string, std::string>& devices);

/// With its version: "pc-q35-7.2".
outcome<std::string> read_machine_type(qmp_client& of);

inline constexpr int ports_max = 128;

} // namespace troupe::qemu
