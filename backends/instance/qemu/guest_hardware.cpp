#include "backends/instance/qemu/guest_hardware.hpp"

#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe::qemu {
namespace {

constexpr const char* hardware_file = "/hardware";
constexpr int64_t guest_memory_max = int64_t{1} << 46, guest_threads_max = 8, guest_nodes_max = 128;

constexpr std::pair<const char*, bool guest_hardware::*> hardware_flags[] = {
    {"usb", &guest_hardware::usb},
    {"desktop", &guest_hardware::desktop},
    {"generation_id", &guest_hardware::generation_id},
    {"emulated", &guest_hardware::emulated},
    {"windows", &guest_hardware::windows},
    {"lxd_serials", &guest_hardware::lxd_serials},
    {"incus_serials", &guest_hardware::incus_serials},
    {"nic_roms", &guest_hardware::nic_roms},
    {"before_qemu_7_2", &guest_hardware::before_qemu_7_2},
};

bool is_memory_size(int64_t bytes) { return bytes >= 0 && bytes <= guest_memory_max && bytes % (1 << 20) == 0; }

} // namespace

nlohmann::json json_of(const guest_hardware& hardware) {
  nlohmann::json out{{"architecture", hardware.architecture},
                     {"threads", hardware.threads},
                     {"nodes", nlohmann::json::array()},
                     {"memory_max", hardware.memory_max},
                     {"disk_mark", hardware.disk_mark}};
  for (auto [name, flag] : hardware_flags) out[name] = hardware.*flag;
  for (auto& node : hardware.nodes) out["nodes"].push_back({{"cpus", node.cpus}, {"memory", node.memory}});
  return out;
}

std::optional<guest_hardware> guest_hardware_in(const nlohmann::json& from) {
  guest_hardware out;
  if (from.is_null()) return out;
  out.architecture = text_of(from, "architecture");
  auto threads = number_of(from, "threads"), most = number_of(from, "memory_max");
  if (!find_architecture(out.architecture) || threads < 1 || threads > guest_threads_max || !is_memory_size(most) ||
      member_of(from, "nodes").size() > guest_nodes_max)
    return std::nullopt;
  out.threads = static_cast<unsigned>(threads);
  out.memory_max = static_cast<uint64_t>(most);
  out.disk_mark = static_cast<uint32_t>(number_of(from, "disk_mark"));
  for (auto [name, flag] : hardware_flags) out.*flag = member_of(from, name) == true;
  for (auto& node : member_of(from, "nodes")) {
    auto cpus = number_of(node, "cpus"), memory = number_of(node, "memory");
    if (cpus < 1 || cpus > UINT8_MAX || memory == 0 || !is_memory_size(memory)) return std::nullopt;
    out.nodes.push_back({static_cast<unsigned>(cpus), static_cast<uint64_t>(memory)});
  }
  return out;
}

// It is not synced: it is of no use once QEMU has ended.
outcome<void> write_guest_hardware(const std::string& directory, const guest_hardware& hardware) {
  auto path = directory + hardware_file;
  return open_path(path, O_WRONLY | O_CREAT | O_TRUNC).and_then([&](const unique_fd& file) {
    return write_all(file.get(), dump_json(json_of(hardware)), path);
  });
}

guest_hardware read_guest_hardware(const std::string& directory) {
  auto stored = parse_json_text(lxc::read_small(directory + hardware_file));
  return (stored ? guest_hardware_in(*stored) : std::nullopt).value_or(guest_hardware{});
}

std::string serials_of_foreign(const config_map& config) {
  if (!config.contains("volatile.vsock_id")) return "legacy";
  return std::ranges::any_of(config, [](auto& entry) { return entry.first.starts_with("volatile.vm."); }) ? "incus"
                                                                                                          : "lxd";
}

bool is_windows(const config_map& config) { return lower(trimmed(get(config, "image.os"))).starts_with("windows"); }

// A CD is on USB so that it can be removed while the guest runs. A disk is on SATA because QEMU cannot save the state
// of an NVMe controller.
drive_plan on_bus(drive_plan drive, const guest_hardware& hardware) {
  bool is_cd = drive.kind == drive_kind::cdrom;
  if (drive.bus.empty() && hardware.emulated) drive.bus = is_cd ? "usb" : hardware.arch().is_x86() ? "sata" : "nvme";
  if (drive.bus.empty() || (is_cd && drive.bus != "usb" && drive.bus != "sata")) drive.bus = "virtio-scsi";
  return drive;
}

nic_plan on_bus(nic_plan nic, const guest_hardware& hardware) {
  if (nic.bus.empty()) nic.bus = hardware.emulated ? "e1000e" : "virtio";
  return nic;
}

} // namespace troupe::qemu
