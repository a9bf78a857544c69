#include "backends/host/pci_bus.hpp"

#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <format>

namespace troupe {
namespace {

namespace fs = std::filesystem;

std::string attribute_of(const std::string& directory, const char* name) {
  return std::string{trimmed(read_whole_file(directory + '/' + name).value_or(""))};
}

std::string link_name(const std::string& path) {
  std::error_code none;
  return fs::read_symlink(path, none).filename().string();
}

bool is_present(const std::string& path) { return ::access(path.c_str(), F_OK) == 0; }

outcome<void> write_attribute(const std::string& path, const std::string& value) {
  return open_path(path, O_WRONLY).and_then([&](const unique_fd& file) {
    return write_all(file.get(), value + '\n', path);
  });
}

std::vector<std::string> sorted_names(const std::string& directory) {
  std::vector<std::string> out;
  std::error_code none;
  for (auto& entry : fs::directory_iterator{directory, none}) out.push_back(entry.path().filename().string());
  std::ranges::sort(out);
  return out;
}

std::string without_hex_prefix(const std::string& text) { return text.starts_with("0x") ? text.substr(2) : text; }

std::string mdev_type_path(const pci_device& device, const std::string& type) {
  return device.path + "/mdev_supported_types/" + type;
}

} // namespace

std::optional<std::string> pci_address(std::string_view text) {
  auto parts = split(trimmed(text), ':');
  if (parts.size() == 2) parts.insert(parts.begin(), "0");
  auto last = parts.size() == 3 ? split(parts[2], '.') : std::vector<std::string_view>{};
  if (last.size() != 2) return std::nullopt;
  auto domain = parse_number<uint32_t>(parts[0], 16);
  auto bus = parse_number<uint8_t>(parts[1], 16), slot = parse_number<uint8_t>(last[0], 16),
       function = parse_number<uint8_t>(last[1]);
  if (!domain || !bus || !slot || *slot > 0x1f || !function || *function > 7) return std::nullopt;
  return std::format("{:04x}:{:02x}:{:02x}.{:x}", *domain, *bus, *slot, *function);
}

outcome<pci_device> pci_bus::find(const std::string& address) const {
  pci_device out{address, sys_ + "/bus/pci/devices/" + address};
  if (!pci_address(address) || !is_present(out.path))
    return fail(fault::invalid, "the host has no PCI device " + address);
  out.vendor = without_hex_prefix(attribute_of(out.path, "vendor"));
  out.product = without_hex_prefix(attribute_of(out.path, "device"));
  out.device_class = parse_number<uint32_t>(without_hex_prefix(attribute_of(out.path, "class")), 16).value_or(0);
  out.driver = link_name(out.path + "/driver");
  out.driver_override = attribute_of(out.path, "driver_override");
  if (out.driver_override == "(null)") out.driver_override.clear();
  out.group = parse_number<uint32_t>(link_name(out.path + "/iommu_group"));
  out.physical_function = link_name(out.path + "/physfn");
  return out;
}

// A virtio NIC is a child of its PCI device.
outcome<pci_device> pci_bus::of_interface(const std::string& name) const {
  auto path = sys_ + "/class/net/" + name;
  if (!is_present(path)) return fail(fault::invalid, "the host has no interface " + name + ", or an instance has it");
  std::error_code none;
  auto device = fs::canonical(path + "/device", none);
  if (device.filename().string().starts_with("virtio")) device = device.parent_path();
  if (auto found = find(device.filename().string())) return found;
  return fail(fault::invalid, "the interface " + name + " is not a PCI device");
}

std::vector<pci_device> pci_bus::all() const {
  std::vector<pci_device> out;
  for (auto& address : sorted_names(sys_ + "/bus/pci/devices"))
    if (auto device = find(address)) out.push_back(std::move(*device));
  return out;
}

std::vector<pci_device> pci_bus::group_of(const pci_device& device) const {
  std::vector<pci_device> out;
  for (auto& address : names_in(device, "iommu_group/devices"))
    if (auto member = find(address)) out.push_back(std::move(*member));
  return out;
}

std::vector<pci_device> pci_bus::existing_functions(const pci_device& device) const {
  std::vector<pci_device> out;
  while (auto function = find(link_name(device.path + "/virtfn" + std::to_string(out.size()))))
    out.push_back(std::move(*function));
  return out;
}

// The number can be changed only from 0, so all are created at once.
outcome<std::vector<pci_device>> pci_bus::virtual_functions(const pci_device& device) const {
  auto most = attribute_of(device.path, "sriov_totalvfs");
  if (most.empty() || most == "0")
    return fail(fault::invalid, "the PCI device " + device.address + " does not support SR-IOV");
  if (attribute_of(device.path, "sriov_numvfs") == "0") TRY(write_attribute(device.path + "/sriov_numvfs", most));
  return existing_functions(device);
}

std::vector<std::string> pci_bus::names_in(const pci_device& device, const char* subdirectory) {
  return sorted_names(device.path + '/' + subdirectory);
}

outcome<void> pci_bus::bind_to_vfio(const pci_device& device) const {
  if (device.driver == vfio_driver) return {};
  if (!is_present(sys_ + "/bus/pci/drivers/" + vfio_driver))
    TRY(run_program({"modprobe", "--all", vfio_driver, "vfio_iommu_type1"}));
  return rebind(device, vfio_driver, vfio_driver);
}

outcome<void> pci_bus::rebind(const pci_device& device, const std::string& driver,
                              const std::string& driver_override) const {
  TRY(write_attribute(device.path + "/driver_override", driver_override));
  if (!device.driver.empty()) TRY(write_attribute(device.path + "/driver/unbind", device.address));
  return driver.empty() ? outcome<void>{}
                        : write_attribute(sys_ + "/bus/pci/drivers/" + driver + "/bind", device.address);
}

outcome<void> pci_bus::probe(const pci_device& device) const {
  if (!device.driver.empty()) return {};
  return write_attribute(sys_ + "/bus/pci/drivers_probe", device.address);
}

outcome<pci_device> pci_bus::mdev_parent(const pci_device& gpu, const std::string& type) const {
  auto candidates = existing_functions(gpu);
  candidates.insert(candidates.begin(), gpu);
  bool is_known = false;
  for (auto& each : candidates) {
    auto available = parse_number<unsigned>(attribute_of(mdev_type_path(each, type), "available_instances"));
    if (available > 0U) return each;
    is_known = is_known || available;
  }
  return is_known ? fail(fault::in_use, "the GPU " + gpu.address + " has no free mediated device of the type " + type)
                  : fail(fault::invalid, "the GPU " + gpu.address + " has no mediated devices of the type " + type);
}

outcome<uint32_t> pci_bus::create_mdev(const pci_device& parent, const std::string& type,
                                       const std::string& uuid) const {
  auto path = sys_ + "/bus/mdev/devices/" + uuid;
  if (!is_present(path)) TRY(write_attribute(mdev_type_path(parent, type) + "/create", uuid));
  if (auto group = parse_number<uint32_t>(link_name(path + "/iommu_group"))) return *group;
  return fail(fault::backend_failed, "the mediated device " + uuid + " has no IOMMU group");
}

outcome<void> pci_bus::remove_mdev(const std::string& uuid) const {
  auto path = sys_ + "/bus/mdev/devices/" + uuid;
  if (!is_present(path)) return {};
  if (auto group = parse_number<uint32_t>(link_name(path + "/iommu_group")); group && is_vfio_group_open(*group))
    return fail(fault::in_use, "a VM still has the mediated device " + uuid);
  return write_attribute(path + "/remove", "1");
}

bool is_vfio_group_open(uint32_t group) {
  unique_fd node{::open(("/dev/vfio/" + std::to_string(group)).c_str(), O_RDWR | O_CLOEXEC)};
  return !node && errno == EBUSY;
}

outcome<void> probe_usb_interfaces(const std::string& path_in_sysfs) {
  for (auto& name : sorted_names(path_in_sysfs)) {
    auto interface = path_in_sysfs + '/' + name;
    if (!is_present(interface + "/bInterfaceClass")) continue;
    auto driver = link_name(interface + "/driver");
    if (driver == "usbfs") return fail(fault::in_use, "a process still has the USB interface " + name);
    if (driver.empty()) TRY(write_attribute(interface + "/subsystem/drivers_probe", name));
  }
  return {};
}

} // namespace troupe
