#pragma once

#include "actors/devices/host_device.hpp"
#include "backends/host/device_claims.hpp"
#include "backends/host/pci_bus.hpp"

namespace troupe {

// Devices of the host that one instance at a time has. Each is claimed before it is changed, and the claim holds all
// that is needed to give it back, so that can be done after any crash. The calls block, and may be repeated.

/// Chooses the hardware for one device of an instance, while no other thread or daemon can. Changes nothing.
using hardware_choice = std::function<outcome<std::vector<device_claim>>(const device_claims& taken)>;

/// The claim of a PCI device. `in_use`: the host or an instance uses it.
outcome<device_claim> claim_of_pci(const device_claims& taken, const pci_device& device);
/// Whether a VM can have the device, given the others in its IOMMU group. `together`: the addresses of the devices that
/// it gets with it.
outcome<void> check_iommu_group(const host_device& it, const device_claims& taken, const pci_device& device,
                                const std::vector<std::string>& together = {});
/// The claim of the first virtual function that is free. Those of a NIC need `parent`, its interface.
outcome<device_claim> claim_of_free_function(const host_device& it, const device_claims& taken,
                                             const pci_device& physical, const std::string& parent = {});

/// Records what `choose` returns, unless the device has its hardware already. Returns the claims.
outcome<std::vector<device_claim>> claim_hardware(const host_device& it, const hardware_choice& choose);
/// Binds claimed PCI devices to VFIO, and creates mediated ones.
outcome<pci_plan> prepare_for_vm(const host_device& it, const std::vector<device_claim>& claims);
/// Removes the device from its running VM, and gives its hardware back.
outcome<void> unplug_from_vm(const host_device& it);

/// Whether a VM other than that of `table` has the USB device. `in_use`: the host uses it.
outcome<bool> is_usb_taken(const node_plan& usb, const std::string& table);
outcome<void> claim_usb(const host_device& it, const node_plan& usb);

/// Gives back the hardware of one device, or only its USB device with that minor number. A PCI device stays with the VM
/// as long as that has another device of the same IOMMU group.
outcome<void> release_hardware(const placed_device& it, std::optional<uint32_t> usb = {});
/// Gives back all hardware of an instance that does not run. `table`: as in `placed_device`. A failure is logged, and
/// the claim stays for the next attempt.
void release_hardware_of(const std::string& table);
/// Takes back the interfaces of all containers that have exited or rebooted. A failure is logged, and the next call
/// tries again.
void take_back_interfaces();
/// Both of these for all instances of this daemon that do not run. Before there are actors.
void release_unused_hardware(const state_dir& dir, instance_driver& containers, instance_driver& vms);

} // namespace troupe
