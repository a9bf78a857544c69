#include "actors/devices/hardware.hpp"

#include "backends/host/host_use.hpp"
#include "messages/json_text.hpp"
#include "net/links.hpp"
#include "net/moved_interfaces.hpp"
#include "net/virtual_function.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {
namespace {

constexpr uint32_t usb_device_major = 189;

std::string usb_path(std::string_view minor) {
  return "/sys/dev/char/" + std::to_string(usb_device_major) + ':' + std::string{minor};
}

std::string before_claim(const device_claim& claim, std::string_view key) {
  return std::string{get(claim.before, key)};
}

// Another project's instance is not named: the message reaches tenants.
tl::unexpected<error> taken_by_instance(const std::string& what) {
  return fail(fault::in_use, what + " is passed through to a running instance");
}

bool is_named_by_vm(const host_device& it, const std::string& address) {
  return std::ranges::any_of(it.in.devices, [&](auto& entry) {
    return get(entry.second, "type") == "pci" && pci_address(get(entry.second, "address")) == address;
  });
}

outcome<device_claim> claim_of_function(const host_device& it, const device_claims& taken, const pci_device& function,
                                        const std::string& parent, size_t number) {
  auto interfaces = pci_bus::names_in(function, "net");
  bool is_up = std::ranges::any_of(interfaces, [](auto& name) { return get_link(name).value_or(link_facts{}).up; });
  // One that an administrator has bound to VFIO is meant for another program, or for a device of type pci.
  if (is_up || (!parent.empty() && function.driver == vfio_driver)) return fail(fault::in_use, "it is in use");
  auto claim = TRY(claim_of_pci(taken, function));
  if (it.change.is_vm()) TRY(check_iommu_group(it, taken, function));
  if (parent.empty()) return claim;
  auto settings = TRY(read_function_settings(parent, static_cast<uint32_t>(number)));
  claim.before.insert({{"parent", parent},
                       {"number", std::to_string(number)},
                       {"hwaddr", settings.hwaddr},
                       {"vlan", std::to_string(settings.vlan)}});
  if (settings.spoof_check) claim.before["spoof_check"] = *settings.spoof_check ? "true" : "false";
  return claim;
}

outcome<void> restore_function_settings(const device_claim& claim, const pci_device& function) {
  auto parent = before_claim(claim, "parent");
  if (parent.empty()) return {};
  auto names = pci_bus::names_in(TRY(pci_bus{}.find(function.physical_function)), "net");
  if (!names.empty() && std::ranges::count(names, parent) == 0) parent = names.front(); // it was renamed
  function_settings settings{before_claim(claim, "hwaddr"),
                             parse_number<uint32_t>(get(claim.before, "vlan")).value_or(0)};
  if (claim.before.contains("spoof_check")) settings.spoof_check = is_true(get(claim.before, "spoof_check"));
  return set_function_settings(parent, parse_number<uint32_t>(get(claim.before, "number")).value_or(0), settings);
}

// The driver is bound again even if it has stayed: that takes the interface out of a container, and resets it.
outcome<void> give_back_pci(const device_claim& claim) {
  pci_bus bus;
  auto device = bus.find(claim.name);
  if (!device) return {}; // it was removed from the host
  if (device->driver == vfio_driver && device->group && is_vfio_group_open(*device->group))
    return fail(fault::in_use, "a VM still has the IOMMU group of " + claim.name);
  auto driver = before_claim(claim, "driver"), interface = before_claim(claim, "interface");
  TRY(restore_function_settings(claim, *device));
  if (driver == vfio_driver && device->driver == driver) return {};
  TRY(bus.rebind(*device, driver, before_claim(claim, "driver_override")));
  if (interface.empty()) return {};
  await_udev();
  auto names = pci_bus::names_in(*device, "net");
  // The kernel may have given its old name to another interface meanwhile.
  if (names.size() == 1 && !get_link(interface)) return rename_interface(names.front(), interface);
  return {};
}

outcome<void> give_back(device_claims& all, const device_claim& claim) {
  TRY(claim.kind == "pci"    ? give_back_pci(claim)
      : claim.kind == "mdev" ? pci_bus{}.remove_mdev(claim.name)
                             : probe_usb_interfaces(usb_path(claim.name)));
  return all.remove(claim);
}

/// Tries all, and returns the first error. `tolerated`: an error that only keeps the claim.
outcome<void> release_claims(const std::string& table, const std::function<bool(const device_claim&)>& is_meant,
                             std::optional<fault> tolerated) {
  if (!device_claims::has_any(table)) return {};
  auto all = TRY(device_claims::open());
  outcome<void> first;
  for (auto& claim : std::vector{all.all()})
    if (claim.instance == table && is_meant(claim))
      if (auto done = give_back(all, claim); !done && first && done.error().code != tolerated) first = done;
  return first;
}

} // namespace

outcome<device_claim> claim_of_pci(const device_claims& taken, const pci_device& device) {
  auto what = "the PCI device " + device.address;
  if (taken.find("pci", device.address)) return taken_by_instance(what);
  if (device.is_bridge()) return fail(fault::invalid, what + " is a bridge");
  bool is_open = device.driver == vfio_driver && device.group && is_vfio_group_open(*device.group);
  auto is_of_group = [&](auto& member) { return taken.find("pci", member.address) != nullptr; };
  auto use = is_open && std::ranges::none_of(pci_bus{}.group_of(device), is_of_group) ? "another program has it open"
                                                                                      : host_use_of(device.path);
  if (!use.empty()) return fail(fault::in_use, "the host uses " + what + ": " + use);
  device_claim out{"pci", device.address, {{"driver", device.driver}, {"driver_override", device.driver_override}}};
  if (auto names = pci_bus::names_in(device, "net"); names.size() == 1) out.before["interface"] = names.front();
  return out;
}

outcome<void> check_iommu_group(const host_device& it, const device_claims& taken, const pci_device& device,
                                const std::vector<std::string>& together) {
  if (!device.group)
    return fail(fault::unsupported, "the PCI device " + device.address +
                                        " has no IOMMU group; enable VT-d or AMD-Vi in "
                                        "the host's firmware, and boot with intel_iommu=on");
  for (auto& member : pci_bus{}.group_of(device)) {
    auto* claim = taken.find("pci", member.address);
    auto shares = "the PCI device " + device.address + " shares its IOMMU group with " + member.address + ", which ";
    if (claim && claim->instance != it.table) return fail(fault::in_use, shares + "another instance has");
    bool is_harmless = member.is_bridge() || member.driver.empty() || has_word("vfio-pci pci-stub", member.driver);
    if (claim || is_harmless || member.address == device.address || std::ranges::count(together, member.address) > 0 ||
        is_named_by_vm(it, member.address))
      continue;
    return fail(fault::in_use, shares + "has the driver " + member.driver + "; pass both through");
  }
  return {};
}

outcome<device_claim> claim_of_free_function(const host_device& it, const device_claims& taken,
                                             const pci_device& physical, const std::string& parent) {
  bool creates = ::access((physical.path + "/virtfn0").c_str(), F_OK) != 0;
  auto functions = TRY(pci_bus{}.virtual_functions(physical));
  if (creates) await_udev(); // else the claim would restore the kernel's temporary name of an interface
  std::string reason;        // of the last refusal
  for (size_t number = 0; number < functions.size(); ++number) {
    if (taken.find("pci", functions[number].address)) continue;
    auto claim = claim_of_function(it, taken, functions[number], parent, number);
    if (claim || claim.error().code != fault::in_use) return claim;
    reason = ": " + claim.error().message;
  }
  return fail(fault::in_use, "all " + std::to_string(functions.size()) + " virtual functions of " +
                                 (parent.empty() ? physical.address : parent) + " are in use" + reason);
}

outcome<std::vector<device_claim>> claim_hardware(const host_device& it, const hardware_choice& choose) {
  auto all = TRY(device_claims::open());
  auto options = it.config;
  std::erase_if(options, [](auto& entry) { return entry.first.starts_with("user."); });
  auto request = dump_json(nlohmann::json(options), {.on_bad_utf8 = bad_utf8::replace});
  std::vector<device_claim> own;
  for (auto& claim : all.all())
    if (claim.instance == it.table && claim.device == it.name && claim.request == request) own.push_back(claim);
  if (!own.empty()) return own;
  own = TRY(choose(all));
  for (auto& claim : own) std::tie(claim.instance, claim.device, claim.request) = std::tie(it.table, it.name, request);
  return all.add(own).map([&] { return own; });
}

outcome<pci_plan> prepare_for_vm(const host_device& it, const std::vector<device_claim>& claims) {
  pci_bus bus;
  pci_plan out{.device = it.name, .is_nic = it.get("type") == "nic"};
  for (auto& claim : claims) {
    bool is_mdev = claim.kind == "mdev";
    auto device = TRY(bus.find(is_mdev ? before_claim(claim, "gpu") : claim.name));
    if (!is_mdev) TRY(bus.bind_to_vfio(device));
    auto group =
        is_mdev ? TRY(bus.create_mdev(device, before_claim(claim, "type"), claim.name)) : device.group.value_or(0);
    out.functions.push_back({claim.name, group});
  }
  return out;
}

outcome<void> unplug_from_vm(const host_device& it) {
  if (!device_claims::has_any(it.table)) return {};
  pci_plan plan{it.name};
  for (auto all = TRY(device_claims::open()); auto& claim : all.all())
    if (claim.instance == it.table && claim.device == it.name) plan.functions.push_back({claim.name});
  TRY(it.named(it.driver().unplug(it.change.who, plan)));
  return release_hardware(it);
}

outcome<bool> is_usb_taken(const node_plan& usb, const std::string& table) {
  auto minor = std::to_string(usb.minor);
  auto all = TRY(device_claims::open());
  if (auto* claim = all.find("usb", minor)) return claim->instance != table;
  auto use = host_use_of(usb_path(minor));
  return use.empty() ? outcome<bool>{false}
                     : fail(fault::in_use, "the host uses the USB device " + usb.path + ": " + use);
}

outcome<void> claim_usb(const host_device& it, const node_plan& usb) {
  auto all = TRY(device_claims::open());
  auto minor = std::to_string(usb.minor);
  if (auto* claim = all.find("usb", minor))
    return claim->instance == it.table ? outcome<void>{} : taken_by_instance("the USB device " + usb.path);
  return all.add({{"usb", minor, {}, it.table, it.name}});
}

outcome<void> release_hardware(const placed_device& it, std::optional<uint32_t> usb) {
  auto is_meant = [&](const device_claim& claim) {
    return usb ? claim.kind == "usb" && claim.name == std::to_string(*usb) : claim.device == it.name;
  };
  return it.named(release_claims(it.table, is_meant, fault::in_use));
}

void release_hardware_of(const std::string& table) {
  if (auto done = release_claims(table, [](auto&) { return true; }, {}); !done)
    log().error("A device of {} was not given back to the host: {}", table, done.error().message);
}

void take_back_interfaces() {
  if (const auto done = return_abandoned_interfaces(); !done)
    log().error("An interface was not given back to the host: {}", done.error().message);
}

void release_unused_hardware(const state_dir& dir, instance_driver& containers, instance_driver& vms) {
  take_back_interfaces();
  auto prefix = "troupe-" + dir.id + "-";
  for (auto& table : device_claims::instances()) {
    auto is_down = [&](instance_driver& driver) {
      auto found = driver.find(table.substr(prefix.size()));
      return found && !*found;
    };
    if (table.starts_with(prefix) && is_down(containers) && is_down(vms)) release_hardware_of(table);
  }
}

} // namespace troupe
