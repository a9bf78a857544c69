#pragma once

#include "actors/devices/host_device.hpp"

namespace troupe {

// NICs that are hardware of the host: virtual functions, and the physical NICs of VMs. See hardware.hpp.

outcome<pci_plan> take_nic_for_vm(const host_device& it, const nic_facts& nic);
/// Afterwards the virtual function's interface has the name that the NIC's plan has as its parent.
outcome<void> take_function_for_container(const host_device& it, const nic_facts& nic);

} // namespace troupe
