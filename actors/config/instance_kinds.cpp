#include "actors/config/instance_kinds.hpp"

#include "actors/config/device_options.hpp"
#include "backends/instance/qemu/config_overrides.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// Patterns of the keys that only one type of instance has.
constexpr std::string_view container_keys =
    "limits.cpu.allowance limits.cpu.priority limits.disk.priority limits.hugepages.* limits.kernel.* "
    "limits.memory.enforce limits.memory.swap* limits.processes linux.* nvidia.* raw.apparmor raw.idmap raw.lxc "
    "raw.seccomp security.idmap.* security.nesting security.privileged security.protection.shift security.syscalls.*";
constexpr std::string_view vm_keys =
    "agent.nic_config boot.debug_edk2 boot.emulation boot.mode boot.profile limits.cpu.pin_strategy "
    "boot.machine_type limits.max_bus_ports "
    "limits.memory.hotplug limits.memory.hugepages migration.stateful raw.qemu* security.agent.metrics security.csm "
    "security.iommu security.secureboot security.sev* smbios11.*";

outcome<void> check_device_for(const device_ref& it, schema::InstanceType type, const expansion& effective) {
  bool vm = type == schema::InstanceType::VIRTUAL_MACHINE;
  if (auto kind = kind_of(it.config); kind && vm && !kind->refused_for_vms.empty())
    return it.unsupported(std::string{kind->kind} +
                          " is not supported for virtual machines: " + std::string{kind->refused_for_vms});
  if (vm && !is_root(it.config)) TRY(it.forbid({"propagation"}, "is for containers only"));
  if (!vm) TRY(it.forbid({"io.bus", "io.cache", "io.threads"}, "is for virtual machines only"));
  return device_type_of(it.config).validate_for(it, type, effective);
}

outcome<void> check_boot_profile(const expansion& effective) {
  if (get(effective.config, "boot.profile") != "micro") return {};
  if (is_true(get(effective.config, "security.secureboot")))
    return fail(fault::invalid, "security.secureboot needs firmware, which boot.profile=micro does not have");
  for (auto& [name, device] : effective.devices)
    TRY(device_ref{name, device}.forbid({"boot.priority"}, "needs firmware, which boot.profile=micro does not have"));
  return {};
}

} // namespace

outcome<void> check_kind(schema::InstanceType type, const expansion& effective) {
  bool vm = type == schema::InstanceType::VIRTUAL_MACHINE;
  for (auto& [key, value] : effective.config) {
    if (value.empty() || !matches_key(vm ? container_keys : vm_keys, key)) continue;
    auto what = "Config key \"" + key + "\" is for " + std::string{kind_with(key)} + " only";
    if (key == "migration.stateful" && is_true(value))
      return fail(fault::unsupported, what + ": " + std::string{no_container_states});
    return fail(fault::invalid, what);
  }
  for (auto& [name, device] : effective.devices) TRY(check_device_for({name, device}, type, effective));
  TRY(qemu::parse_overrides(get(effective.config, "raw.qemu.conf")));
  return check_boot_profile(effective);
}

std::string_view kind_with(std::string_view key) {
  if (matches_key(container_keys, key)) return "containers";
  return matches_key(vm_keys, key) ? "virtual machines" : "";
}

outcome<void> check_live_move(schema::InstanceType type, const expansion& effective) {
  if (type == schema::InstanceType::CONTAINER)
    return fail(fault::unsupported,
                "Live migration of containers is not supported; stop the container, or use --stateless: " +
                    std::string{no_container_states});
  if (!is_true(get(effective.config, "migration.stateful")))
    return fail(fault::invalid, "Live migration requires migration.stateful=true; stop the VM, or use --stateless");
  for (auto& [name, device] : effective.devices)
    if (auto& of = device_type_of(device); !of.can_migrate_live(device) || of.is_passthrough(device))
      return fail(fault::unsupported,
                  "Live migration does not support device \"" + name + "\"; detach it, or stop the VM");
  return {};
}

} // namespace troupe
