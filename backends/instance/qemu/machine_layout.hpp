#pragma once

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
  std::map<std::string, std::string> places; // those devices by their ids: a port, or the number on the SCSI controller
  abilities processor = {};                  // of older daemons: empty, and not judged
  bool emulated = false;                     // it ran without KVM, and resumes without it
  std::set<std::string> vhost_ready = {};    // ids of the NICs that may use vhost-net; see nic_device
  hardware_layout hardware = hardware_layout::legacy;
};

outcome<machine_layout> read_layout(qmp_client& of);

/// As text, for whoever starts the machine anew. `corrupt`: that is no layout; QEMU, which may be its guest's, could
/// write to where it was kept.
std::string to_text(const machine_layout& layout);
outcome<machine_layout> parse_layout(std::string_view text);

/// `wrong_state`, with the device: a machine with these (by their ids; true: on the SCSI controller) is another one.
outcome<void> check_fit(const machine_layout& layout, const std::map<std::string, bool>& devices);

} // namespace troupe::qemu
