#include "actors/config/windows_preset.hpp"

#include "backends/instance/qemu/guest_hardware.hpp"

namespace troupe {

void add_windows_preset(const expansion& effective, config_map& own_config, device_map& own_devices) {
  if (!qemu::is_windows(effective.config)) return;
  if (get(effective.config, qemu::vm_devices_key).empty()) own_config[qemu::vm_devices_key] = "emulated";
  auto is_tpm = [](auto& device) { return get(device.second, "type") == "tpm"; };
  if (std::ranges::none_of(effective.devices, is_tpm)) own_devices.try_emplace("tpm", config_map{{"type", "tpm"}});
}

} // namespace troupe
