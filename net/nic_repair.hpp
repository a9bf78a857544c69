#pragma once

#include "net/network_setup.hpp"
#include "net/nic.hpp"

namespace troupe {

// The NICs of a running instance after the host has changed. All functions block.

/// The indexes that a NIC's interfaces had at the last look; 0: unknown.
struct nic_indexes {
  static constexpr int missing = -1;
  int host_end = 0, parent = 0;
};

struct nic_repair {
  repair_list changes = {};
  bool is_gone = false; // it must be plugged again
};

/// The host interfaces whose changes can affect the NIC.
std::vector<std::string> links_of_nic(const nic_link& nic, bool of_vm);

/// Compares the host with the NIC, and corrects the difference. `leader`: the container's init; 0 for a VM.
/// An error says what the NIC waits for, such as its parent.
outcome<nic_repair> repair_nic(const nic_link& nic, pid_t leader, nic_indexes& known);

/// Gives both ends of a container's veth pair their MTU.
outcome<void> set_veth_mtus(const nic_link& nic, pid_t leader);
/// Sets the host end down, until `repair_nic` brings it up again.
void disconnect_nic(const nic_link& nic);

} // namespace troupe
