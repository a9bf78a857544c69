#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace troupe {

/// As the kernel writes it: "0000:01:00.0" for "01:00.0" or "1:0.0". nullopt: it is no PCI address.
std::optional<std::string> pci_address(std::string_view text);

struct pci_device {
  std::string address;
  std::string path;            // in sysfs
  std::string vendor, product; // four hexadecimal digits
  uint32_t device_class = 0;   // 0x030000
  std::string driver, driver_override;
  std::optional<uint32_t> group; // of the IOMMU
  std::string physical_function; // the address; empty: it is not a virtual function

  bool is_bridge() const { return device_class >> 16 == 0x06; }
  bool is_gpu() const { return device_class >> 16 == 0x03; }
};

inline constexpr const char* vfio_driver = "vfio-pci";

/// The host's PCI devices, through sysfs. The calls block.
class pci_bus {
public:
  explicit pci_bus(std::string sys = "/sys") : sys_{std::move(sys)} {}

  /// `invalid`: the host has no such device.
  outcome<pci_device> find(const std::string& address) const;
  outcome<pci_device> of_interface(const std::string& name) const;
  /// These three are sorted: by address, and virtual functions by their numbers.
  std::vector<pci_device> all() const;
  std::vector<pci_device> group_of(const pci_device& device) const;
  /// Creates as many as the device can have, if it has none.
  outcome<std::vector<pci_device>> virtual_functions(const pci_device& device) const;
  /// The names in one of its subdirectories: "net" for its interfaces in this namespace, "drm".
  static std::vector<std::string> names_in(const pci_device& device, const char* subdirectory);

  /// Does nothing if the device has that driver.
  outcome<void> bind_to_vfio(const pci_device& device) const;
  /// Unbinds its driver, which resets all that the driver knows, and binds `driver`, unless that is empty.
  outcome<void> rebind(const pci_device& device, const std::string& driver, const std::string& driver_override) const;
  /// Lets the kernel choose a driver for a device that has none.
  outcome<void> probe(const pci_device& device) const;

  /// The device, or one of its virtual functions, that can create one more mediated device of that type.
  outcome<pci_device> mdev_parent(const pci_device& gpu, const std::string& type) const;
  /// Returns its IOMMU group. One that exists is kept.
  outcome<uint32_t> create_mdev(const pci_device& parent, const std::string& type, const std::string& uuid) const;
  outcome<void> remove_mdev(const std::string& uuid) const;

private:
  std::vector<pci_device> existing_functions(const pci_device& device) const;

  std::string sys_;
};

/// Whether a process has that VFIO group open. Unbinding one of its devices would then wait for that process.
bool is_vfio_group_open(uint32_t group);

/// Has the kernel bind drivers to the interfaces of a USB device that have none, as QEMU leaves them when it is killed.
outcome<void> probe_usb_interfaces(const std::string& path_in_sysfs);

} // namespace troupe
