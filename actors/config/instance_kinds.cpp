#include "actors/config/instance_kinds.hpp"

#include "actors/config/built_in_drives.hpp"
#include "actors/config/device_options.hpp"

#include <algorithm>
#include <span>

namespace troupe {
namespace {

using enum capnp::schemas::InstanceType_b5075424d40110a9; // schema::InstanceType; clang 14 takes no typedef here

// Keys that one kind of instance has; a trailing '*' stands for any suffix. All others both have.
constexpr std::string_view containers_keys[] = {
    "limits.cpu.allowance",
    "limits.cpu.nodes",
    "limits.cpu.priority",
    "limits.disk.priority",
    "limits.hugepages.*",
    "limits.kernel.*",
    "limits.memory.enforce",
    "limits.memory.swap*",
    "limits.processes",
    "linux.*",
    "nvidia.*",
    "raw.apparmor",
    "raw.idmap",
    "raw.lxc",
    "raw.seccomp",
    "security.idmap.*",
    "security.nesting",
    "security.privileged",
    "security.protection.shift",
    "security.syscalls.*",
};
constexpr std::string_view machines_keys[] = {
    "agent.nic_config",
    "boot.debug_edk2",
    "boot.mode",
    "boot.profile",
    "limits.cpu.pin_strategy",
    "limits.max_bus_ports",
    "limits.memory.hotplug",
    "limits.memory.hugepages",
    "migration.stateful",
    "raw.qemu*",
    "security.agent.metrics",
    "security.csm",
    "security.iommu",
    "security.secureboot",
    "security.sev*",
    "smbios11.*",
};

// Kinds of devices that virtual machines do not have, and why; options that one kind of instance has.
struct lack {
  std::string_view kinds, why;
};
constexpr lack machines_lack[] = {
    {"gpu pci nic-physical",
     "the host's device would be handed over by VFIO, which QEMU's sandbox does not let it use"},
    {"usb", "QEMU's sandbox shows it no USB bus of the host"},
    {"nic-ipvlan", "a card of its own needs a MAC address of its own; use nictype macvlan or routed"},
    {"unix-char unix-block unix-hotplug",
     "nodes of the host mean nothing to another kernel; a block device can be a disk"},
};
constexpr std::string_view containers_options = "propagation",
                           machines_options = "boot.priority io.bus io.cache io.threads";
// Of a machine's disks: those of a folder that is mounted inside, and those of a disk as such.
constexpr std::string_view folder_options[] = {"io.threads", "recursive", "shift"},
                           drive_options[] = {"boot.priority", "io.bus",      "io.cache",
                                              "limits.max",    "limits.read", "limits.write"};

bool has(std::span<const std::string_view> patterns, std::string_view key) {
  return std::any_of(patterns.begin(), patterns.end(), [key](std::string_view pattern) {
    if (!pattern.ends_with('*')) return pattern == key;
    return key.starts_with(pattern.substr(0, pattern.size() - 1));
  });
}

tl::unexpected<error> only(std::string_view what, schema::InstanceType has_it) {
  return fail(fault::invalid,
              std::string{what} + " is for " + (has_it == CONTAINER ? "containers only" : "virtual machines only"));
}

outcome<void> check_disk(schema::InstanceType type, const std::string& name, const config_map& device) {
  if (is_root(device)) return {};
  auto whose = "Device \"" + name + '"';
  if (is_built_in_drive(device))
    return type == CONTAINER ? only(whose + ": source " + std::string{get(device, "source")}, VIRTUAL_MACHINE)
                             : outcome<void>{};
  if (type == CONTAINER)
    return get(device, "path").empty() ? fail(fault::invalid, whose + ": \"path\" is required") : outcome<void>{};
  if (get(device, "pool").empty() && !get(device, "source").starts_with('/'))
    return fail(fault::unsupported,
                whose + ": virtual machines have folders, files and block devices of the host only");
  bool folder = is_folder(device);
  auto refuse = [&](std::span<const std::string_view> options, const char* why) -> outcome<void> {
    for (auto option : options)
      if (!get(device, option).empty())
        return fail(fault::invalid, whose + ": option \"" + std::string{option} + "\" is for " + why);
    return {};
  };
  return folder ? refuse(drive_options, "disks without a \"path\"")
                : refuse(folder_options, "folders, which have a \"path\"");
}

// A container's is a node, a machine's is its hardware.
outcome<void> check_tpm(schema::InstanceType type, const std::string& whose, const config_map& device) {
  for (auto option : {"path", "pathrm"})
    if (type == VIRTUAL_MACHINE && !get(device, option).empty())
      return only(whose + ": option \"" + option + '"', CONTAINER);
  if (type == CONTAINER && get(device, "path").empty()) return fail(fault::invalid, whose + ": \"path\" is required");
  return {};
}

outcome<void> check_device(schema::InstanceType type, const std::string& name, const config_map& device) {
  auto whose = "Device \"" + name + '"';
  auto kind = kind_of(device);
  if (kind && type == VIRTUAL_MACHINE)
    for (auto [kinds, why] : machines_lack)
      if (has_word(kinds, kind->kind))
        return fail(fault::unsupported,
                    whose + ": " + std::string{kind->kind} + " is not there for virtual machines: " + std::string{why});
  if (kind && kind->kind == "proxy" && type == VIRTUAL_MACHINE && !is_true(get(device, "nat")))
    return fail(fault::unsupported, whose +
                                        ": virtual machines have proxies with nat=true only, as nobody is inside who "
                                        "could listen or connect for the host");
  for (auto& [option, value] : device) {
    if (value.empty()) continue;
    auto where = whose + ": option \"" + option + '"';
    if (type == VIRTUAL_MACHINE && !is_root(device) && has_word(containers_options, option))
      return only(where, CONTAINER);
    if (type == CONTAINER && has_word(machines_options, option)) return only(where, VIRTUAL_MACHINE);
  }
  if (kind && kind->kind == "tpm") return check_tpm(type, whose, device);
  return get(device, "type") == "disk" ? check_disk(type, name, device) : outcome<void>{};
}

// What is booted without firmware has nobody who would heed these.
outcome<void> check_profile(const expansion& effective) {
  if (get(effective.config, "boot.profile") != "micro") return {};
  if (is_true(get(effective.config, "security.secureboot")))
    return fail(fault::invalid, "security.secureboot is the firmware's, which boot.profile=micro does without");
  for (auto& [name, device] : effective.devices)
    if (!get(device, "boot.priority").empty())
      return fail(fault::invalid,
                  "Device \"" + name + "\": boot.priority is the firmware's, which boot.profile=micro does without");
  return {};
}

} // namespace

outcome<void> check_kind(schema::InstanceType type, const expansion& effective) {
  for (auto& [key, value] : effective.config) {
    if (value.empty()) continue;
    auto what = "Config key \"" + key + '"';
    if (type == VIRTUAL_MACHINE && has(containers_keys, key)) return only(what, CONTAINER);
    if (type == CONTAINER && key == "migration.stateful" && is_true(value))
      return fail(fault::unsupported, what + " is for virtual machines only: " + std::string{no_container_states});
    if (type == CONTAINER && has(machines_keys, key)) return only(what, VIRTUAL_MACHINE);
  }
  size_t tpms = 0;
  for (auto& [name, device] : effective.devices) {
    if (auto good = check_device(type, name, device); !good) return good;
    if (type == VIRTUAL_MACHINE && get(device, "type") == "tpm" && ++tpms > 1)
      return fail(fault::invalid, "Device \"" + name + "\": a virtual machine has one TPM at most");
  }
  return check_profile(effective);
}

std::string_view kind_with(std::string_view key) {
  if (has(containers_keys, key)) return "containers";
  return has(machines_keys, key) ? "virtual machines" : "";
}

// The one disk that it has comes along; whatever else it has of this host would have to be there as well.
outcome<void> check_live_move(schema::InstanceType type, const expansion& effective) {
  if (type == schema::InstanceType::CONTAINER)
    return fail(fault::unsupported, "Containers cannot move while they run; stop it, or use --stateless: " +
                                        std::string{no_container_states});
  if (!is_true(get(effective.config, "migration.stateful")))
    return fail(fault::invalid, "A virtual machine moves while it runs with migration.stateful=true only; stop it, or "
                                "use --stateless");
  for (auto& [name, device] : effective.devices)
    if ((get(device, "type") == "disk" && !is_root(device) && !is_built_in_drive(device)) ||
        get(device, "type") == "tpm")
      return fail(fault::unsupported, "Device \"" + name + "\" cannot come along while the virtual machine runs");
  return {};
}

} // namespace troupe
