#include "backends/instance/image_requirements.hpp"
#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/qemu/command_line.hpp"
#include "backends/instance/qemu/direct_boot.hpp"
#include "backends/instance/qemu/firmware.hpp"
#include "backends/instance/qemu/machine_memory.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe::qemu {
namespace {

// All of these can be migrated, which hv_passthrough cannot.
constexpr const char* enlightenments = ",hv-relaxed=on,hv-vapic=on,hv-spinlocks=0x1fff,hv-vpindex=on,hv-runtime=on,"
                                       "hv-time=on,hv-synic=on,hv-stimer=on,hv-tlbflush=on,hv-ipi=on,hv-reset=on,"
                                       "hv-frequencies=on";

/// The size of a VM that boots, or that of the VM whose state is resumed.
struct board_size {
  uint64_t memory = 0;
  unsigned cpus = 0, cpus_most = 0;
};

// Memory is divided as the vCPUs are. A VM with too little of it for that gets no nodes.
std::vector<guest_hardware::numa_node> guest_nodes(const cpu_placement& placement, const board_size& size,
                                                   uint64_t unit) {
  std::vector<guest_hardware::numa_node> out;
  auto left = size.memory;
  for (auto& node : placement.nodes) {
    auto memory = &node == &placement.nodes.back() ? left : size.memory / unit * node.cpus / size.cpus * unit;
    if (memory == 0 || placement.nodes.size() < 2) return {};
    out.push_back({node.cpus, memory});
    left -= memory;
  }
  return out;
}

outcome<guest_hardware> choose_hardware(const command_line& to, const boot_plan& plan, const machine_host& host,
                                        const board_size& size) {
  auto& arch = to.arch();
  auto devices = get(plan.config, vm_devices_key, "virtio");
  if (devices != "virtio" && devices != "emulated")
    return fail(fault::invalid, std::string{vm_devices_key} + " must be \"virtio\" or \"emulated\"");
  guest_hardware out{.architecture = std::string{arch.name}, .emulated = devices == "emulated"};
  if (out.emulated && !arch.is_pci())
    return fail(fault::unsupported, "VMs of the architecture " + out.architecture + " have only virtio devices");
  bool micro = is_micro(plan.config);
  auto is_on_usb = [&](auto& drive) { return on_bus(drive, out).bus == "usb"; };
  out.desktop = arch.is_pci() && !micro;
  out.usb = out.desktop || (arch.is_pci() && (!plan.nodes.empty() || std::ranges::any_of(plan.drives, is_on_usb)));
  out.generation_id = arch.is_x86() && !micro && !plan.uuid.empty();
  out.windows = is_windows(plan.config);
  if (host.kvm && arch.is_x86()) out.threads = to.out.placement.threads;
  if (arch.ports) out.nodes = guest_nodes(to.out.placement, size, memory_unit(plan.config, host));
  out.memory_max = TRY(hotplug_limit(plan.config, host, arch, size.memory));
  out.disk_mark = random_number() | 1;
  auto serials = get(plan.config, vm_serials_key, "legacy");
  out.lxd_serials = serials == "lxd";
  out.incus_serials = serials == "incus";
  if (!out.lxd_serials && !out.incus_serials && serials != "legacy")
    return fail(fault::invalid, std::string{vm_serials_key} + " must be lxd, incus or legacy");
  out.nic_roms = arch.is_x86() && std::ranges::any_of(plan.nics, [&](auto& nic) {
                   return nic.boot_priority &&
                          (boot_mode_of(plan.config, arch) == boot_mode::bios || on_bus(nic, out).bus != "virtio");
                 });
  return out;
}

// vCPUs can be added up to the host's number. Emulated vCPUs that enter system management mode at the same time hang,
// and so does one that is added later.
unsigned most_cpus(const command_line& to, const machine_host& host, unsigned count, bool in_turn) {
  if (in_turn || !to.guest().nodes.empty() || to.arch().name == "aarch64") return count;
  constexpr unsigned usual_slots = 64; // some guests do not boot with more
  auto here = static_cast<unsigned>(std::min<size_t>(host.cpus.size(), count < usual_slots ? usual_slots : cpus_max));
  return std::max(count, here - here % to.guest().threads);
}

outcome<void> add_cpus(command_line& to, const boot_plan& plan, const machine_host& host, const board_size& size) {
  auto& guest = to.guest();
  std::string model = host.kvm ? to.arch().kvm_cpu : to.arch().tcg_cpu;
  if (host.layout)
    model += TRY(same_processor(host.layout->processor, host.processor));
  else
    model += without_other_features({plan.cpu_features.begin(), plan.cpu_features.end()}, host.processor);
  if (guest.windows && host.kvm && to.arch().is_x86()) model += enlightenments;
  if (guest.threads > 1) model += ",topoext=on"; // without it, guests of AMD CPUs see no threads
  to.add("-cpu", model);
  auto is_like_first = [&](auto& node) { return node.cpus == guest.nodes[0].cpus; };
  auto sockets = !guest.nodes.empty() && std::ranges::all_of(guest.nodes, is_like_first) ? guest.nodes.size() : 1;
  to.add("-smp", "cpus=" + std::to_string(size.cpus) + ",maxcpus=" + std::to_string(size.cpus_most) + ",sockets=" +
                     std::to_string(sockets) + ",cores=" + std::to_string(size.cpus_most / sockets / guest.threads) +
                     ",threads=" + std::to_string(guest.threads));
  return {};
}

// A resumed VM keeps its nodes. They are tied to the host's only if it is placed on as many here.
json memory_of_node(const command_line& to, const boot_plan& plan, const machine_host& host, size_t node) {
  auto& nodes = to.guest().nodes;
  auto& placed = to.out.placement.nodes;
  auto backend = memory_backend(plan.config, nodes.empty() ? "memory" : "memory" + std::to_string(node), 0);
  auto on_other_node = [&](auto& cpu) { return cpu.node != host.topology[0].node; };
  if (placed.size() != std::max<size_t>(nodes.size(), 1) || std::ranges::none_of(host.topology, on_other_node))
    return backend;
  backend["host-nodes"] = json::array({placed[node].host_node});
  backend["policy"] = "preferred"; // limits.cpu.nodes is enforced by the cgroup
  return backend;
}

// Loading a state allocates every page. If the source is paused for the whole transfer, that is better done before.
bool allocates_early(const machine_host& host, uint64_t bytes) {
  constexpr uint64_t bytes_max = uint64_t{8} << 30; // QEMU does not answer until it has allocated them
  return host.layout && must_pause_for_memory(host.kvm, host.qemu_major) && bytes <= bytes_max;
}

void add_memory(command_line& to, const boot_plan& plan, const machine_host& host, uint64_t bytes) {
  auto& guest = to.guest();
  auto hotplug = ",slots=" + std::to_string(dimm_slots) + ",maxmem=" + std::to_string(guest.memory_max >> 20) + "M";
  to.add("-m", "size=" + std::to_string(bytes >> 20) + "M" + (guest.memory_max > 0 ? hotplug : ""));
  unsigned first = 0;
  for (size_t node = 0; node < std::max<size_t>(guest.nodes.size(), 1); ++node) {
    auto backend = memory_of_node(to, plan, host, node);
    backend["size"] = guest.nodes.empty() ? bytes : guest.nodes[node].memory;
    if (allocates_early(host, bytes)) backend["prealloc"] = true;
    to.add_json("-object", backend);
    if (guest.nodes.empty()) break;
    auto cpus = std::to_string(first) + "-" + std::to_string(first + guest.nodes[node].cpus - 1);
    to.add("-numa", "node" + option_text({{"nodeid", node}, {"cpus", cpus}, {"memdev", backend["id"]}}));
    first += guest.nodes[node].cpus;
  }
  for (size_t slot = 0; host.layout && slot < host.layout->dimms.size(); ++slot) {
    auto& dimm = host.layout->dimms[slot];
    auto device = dimm_device(guest, slot);
    device["addr"] = dimm.address;
    to.add_json("-object", memory_backend(plan.config, device["memdev"], dimm.size));
    to.add_device(device);
  }
}

outcome<void> add_kernel(command_line& to, const std::string& volume) {
  auto kernel = TRY(find_kernel(volume));
  if (to.arch().starter) to.add("-bios", to.arch().starter);
  for (auto& word : kernel.words) to.add(std::move(word));
  to.out.boot = std::move(kernel.folder);
  return {};
}

outcome<void> add_uefi(command_line& to, const boot_plan& plan, const machine_host& host, bool secure) {
  auto firmware = TRY(open_firmware(to.arch(), secure, plan.root.path, host.firmware_root));
  auto flash = [&to](const char* node, unique_fd file, bool readonly) {
    json bottom{{"driver", "file"}, {"filename", to.give_as_file(std::move(file))}, {"read-only", readonly}};
    to.add_json("-blockdev", json{{"driver", "raw"}, {"node-name", node}, {"read-only", readonly}, {"file", bottom}});
  };
  flash("firmware", std::move(firmware.code), true);
  flash(nvram_node, std::move(firmware.variables), false);
  return {};
}

// Also chooses the hardware, or takes that of the resumed state.
outcome<board_size> size_board(command_line& to, const boot_plan& plan, const machine_host& host, bool in_turn) {
  auto cpus = TRY(machine_processors(plan.config, host));
  to.out.placement = placement_of(plan.config, cpus, host);
  auto memory = TRY(machine_memory(plan.config, host));
  board_size size{memory, cpus.count};
  if (auto* was = host.layout) {
    to.out.guest = was->guest;
    to.out.guest.architecture = to.arch().name;
    return board_size{was->memory, was->cpus, was->cpus_most};
  }
  to.out.guest = TRY(choose_hardware(to, plan, host, size));
  size.cpus_most = most_cpus(to, host, size.cpus, in_turn);
  return size;
}

} // namespace

outcome<void> add_board(command_line& to, const boot_plan& plan, const machine_host& host) {
  const auto& arch = to.arch();
  auto mode = TRY(boot_mode_of(plan.config, arch));
  bool micro = is_micro(plan.config), uefi = mode != boot_mode::bios && !micro,
       secure = mode == boot_mode::secure && !micro, in_turn = !host.kvm && secure && arch.smm;
  auto size = TRY(size_board(to, plan, host, in_turn));
  if (!host.layout) TRY(check_vm_requirements(plan.config, secure));
  std::string machine = arch.machine;
  to.out.guest.before_qemu_7_2 = host.before_qemu_7_2;
  if (auto type = host.layout ? host.layout->type : host.machine_type; !type.empty())
    machine.replace(0, machine.find(','), type);
  if (to.guest().nodes.empty()) machine += ",memory-backend=memory";
  if (uefi) machine += ",pflash0=firmware,pflash1=nvram";
  if (arch.smm) machine += secure ? ",smm=on" : ",smm=off";
  to.add("-machine", machine);
  to.add("-accel", host.kvm ? "kvm" : in_turn ? "tcg,thread=single" : "tcg,thread=multi");
  TRY(add_cpus(to, plan, host, size));
  add_memory(to, plan, host, size.memory);
  to.out.cpus = size.cpus;
  to.add("-rtc", !to.guest().windows ? "base=utc" : arch.is_x86() ? "base=localtime,driftfix=slew" : "base=localtime");
  if (to.guest().generation_id)
    to.add_device(
        json{{"driver", "vmgenid"}, {"id", "generation"}, {"guid", get(plan.config, generation_key, plan.uuid)}});
  if (arch.smm) {
    to.add("-global", "ICH9-LPC.disable_s3=1"); // nothing could wake it
    to.add("-global", "ICH9-LPC.disable_s4=1");
    if (secure) to.add("-global", "driver=cfi.pflash01,property=secure,value=on");
  }
  if (micro) return add_kernel(to, plan.root.path);
  return uefi ? add_uefi(to, plan, host, secure) : outcome<void>{};
}

} // namespace troupe::qemu
