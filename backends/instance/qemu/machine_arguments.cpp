#include "backends/instance/qemu/machine_arguments.hpp"

#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/qemu/command_line.hpp"
#include "backends/instance/qemu/config_overrides.hpp"
#include "backends/instance/qemu/direct_boot.hpp"
#include "backends/instance/qemu/firmware.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <fcntl.h>
#include <span>

namespace troupe::qemu {
namespace {

constexpr uint64_t memory_default = 1ULL << 30, memory_min = 64ULL << 20; // bytes
constexpr uint32_t usb_major = 189;
constexpr int console_bytes = 1 << 20;
constexpr int ports_on_slot = 8, usual_first_slot = 0x16, slots_end = 0x1f; // the chipset has the last slot

/// The CDs that every VM has. The loaders of public images look for their agent on a drive with a certain identity.
struct built_in_cd {
  const char *device, *file, *identity;
};
constexpr built_in_cd built_in_cds[] = {{"config-drive", seed_name, nullptr},
                                        {"agent-drive", agent_seed_name, "incus_agent"},
                                        {"lxd-agent-drive", lxd_agent_seed_name, "lxd_agent"}};
std::span<const built_in_cd> cds_of(hardware_layout hardware) {
  return {built_in_cds, hardware == hardware_layout::legacy ? 2 : std::size(built_in_cds)};
}

struct not_built {
  const char* key;
  const char* harmless; // the value that asks for nothing
};
constexpr not_built not_built_keys[] = {
    {"security.sev", "false"},
    {"security.sev.policy.es", "false"},
    {"security.sev.session.dh", ""},
    {"security.sev.session.data", ""},
};

outcome<void> check(const boot_plan& plan) {
  for (auto [key, harmless] : not_built_keys)
    if (auto value = get(plan.config, key); !value.empty() && value != harmless)
      return fail(fault::unsupported, std::string{key} + " is not supported for virtual machines");
  for (auto& node : plan.nodes)
    if (node.major != usb_major)
      return fail(fault::unsupported, "Device \"" + node.device + "\" is not supported for virtual machines");
  return {};
}

template <class T>
outcome<T> of_device(const std::string& device, outcome<T> result) {
  if (!result) result.error().message = "Device \"" + device + "\": " + result.error().message;
  return result;
}

/// Ports come in eights, the functions of one slot; each but the first devices' is free.
void add_ports(command_line& to, int count, bool micro) {
  // Port N must get bus N + 1, and the micro profile's firmware numbers the buses from the last address to the first.
  const bool reversed = micro && to.arch().starter && to.hardware == hardware_layout::lxd;
  auto first_slot = std::min(usual_first_slot, slots_end - (count + ports_on_slot - 1) / ports_on_slot);
  for (int i = 0; to.arch().ports && i < count; ++i) {
    auto slot = static_cast<char>(first_slot + i / ports_on_slot);
    json port{{"driver", "pcie-root-port"},
              {"id", port_name(reversed ? count - 1 - i : i)},
              {"bus", to.arch().root},
              {"chassis", i + 1},
              {"io-reserve", 0},
              {"addr", json(to_hex({&slot, 1}) + "." + std::to_string(i % ports_on_slot))}};
    // Where PCIe hot-plug is native, systemd names a NIC after a slot number (ens5) in preference to its bus.
    if (to.hardware == hardware_layout::legacy) port["slot"] = i + 1;
    if (i % ports_on_slot == 0) port["multifunction"] = true;
    to.add_device(port);
    ++to.ports;
  }
}

void add_console(command_line& to) {
  to.add("-chardev", "ringbuf,id=console,size=" + std::to_string(console_bytes));
  if (to.arch().serial)
    to.add_device(json{{"driver", to.arch().serial}, {"chardev", "console"}});
  else
    to.add("-serial", "chardev:console");
}

/// A serial port with a name; `socket` is where QEMU listens for who talks to it, or empty: nobody does.
void add_port(command_line& to, const std::string& id, const std::string& name, unique_fd socket) {
  to.add_serial_port(id, name, socket ? "socket,server=on,wait=off,fd=" + to.give(std::move(socket)) : "null");
}

// QEMU has such threads for virtio-ccw only under KVM.
bool has_scsi_thread(const command_line& to, const boot_plan& plan, const machine_host& host) {
  bool may_migrate = to.layout() || is_true(get(plan.config, "migration.stateful"));
  return to.arch().is_pci() && (host.qemu_major >= safe_io_threads_since || !may_migrate);
}

void add_fixed_devices(command_line& to, machine_ends& ends, bool with_scsi_thread, bool kvm) {
  json scsi{{"id", "scsi"}};
  if (with_scsi_thread) {
    scsi["iothread"] = scsi_io_thread;
    to.add_json("-object", json{{"qom-type", "iothread"}, {"id", scsi["iothread"]}});
  }
  to.add_fixed("virtio-scsi-", scsi);
  to.add_json("-object", json{{"qom-type", "rng-builtin"}, {"id", "random"}});
  to.add_fixed("virtio-rng-", {{"id", "rng"}, {"rng", "random"}});
  to.add_fixed("virtio-balloon-", {{"id", "balloon"}});
  // Without KVM, each disk interrupt passes through QEMU's main loop, which would poll an eventfd for each of 64
  // queues.
  json serial{{"id", "channels"}};
  if (!kvm && to.arch().is_pci()) serial["ioeventfd"] = false;
  to.add_fixed("virtio-serial-", serial);
  if (to.arch().watcher) to.add_fixed(to.arch().watcher, json::object());
  add_port(to, "agent", "troupe.agent.0", std::move(ends.agent));
  add_port(to, qemu_agent_name, "org.qemu.guest_agent.0", std::move(ends.qemu_agent));
  // Where these ports are, stock images start the agent that they find on the config drive: ours.
  for (const char* name : {"incus", "lxd"})
    add_port(to, std::string{"stock-"} + name, std::string{"org.linuxcontainers."} + name, {});
  to.add("-chardev", "socket,id=qmp,server=on,wait=off,fd=" + to.give(std::move(ends.qmp)));
  to.add("-qmp", "chardev:qmp");
}

/// Adds what the loaders of Canonical's images look for: they are started by a port or the board's name, and copy the
/// agent from the share "config". The share is 9p, which prevents saving the VM's state only while it is mounted;
/// virtio-fs would always prevent it.
void add_lxd_devices(command_line& to, const machine_ends& ends) {
  add_port(to, lxd_layout_marker, "com.canonical.lxd", {});
  if (to.arch().uefi_mark) to.add("-smbios", "type=2,manufacturer=Troupe,product=LXD");
  if (ends.seed.empty()) return;
  to.add("-fsdev", std::string{"local,id=agent-share,security_model=none,readonly=on,path=/"} + agent_share);
  to.add_fixed("virtio-9p-", {{"fsdev", "agent-share"}, {"mount_tag", agent_share}});
}

/// The highest priority boots first; the root disk before others of its own. Without any all are tried like that.
std::vector<const drive_plan*> boot_order(const std::vector<drive_plan>& drives) {
  std::vector<const drive_plan*> order;
  order.reserve(drives.size());
  for (const auto& drive : drives) order.push_back(&drive);
  std::stable_sort(order.begin(), order.end(), [](auto* a, auto* b) {
    if (a->boot_priority != b->boot_priority) return a->boot_priority > b->boot_priority;
    return a->device == "root" && b->device != "root";
  });
  return order;
}

/// By device. A NIC comes after the disks of its priority.
std::map<std::string, int> boot_indexes(const std::vector<drive_plan>& drives, const std::vector<nic_plan>& nics,
                                        int first) {
  std::multimap<int, std::string, std::greater<>> order;
  for (const auto* drive : boot_order(drives)) order.emplace(drive->boot_priority, drive->device);
  for (const auto& nic : nics)
    if (nic.boot_priority) order.emplace(*nic.boot_priority, name_of(nic));
  std::map<std::string, int> out;
  for (const auto& [priority, device] : order) out[device] = first++;
  return out;
}

outcome<std::string> place_for(command_line& to, const drive_plan& plan) {
  auto id = device_id(plan.device);
  if (needs_port(plan)) return to.port_for(id);
  if (plan.bus != "virtio-scsi") return of_device(plan.device, to.place_on(plan.bus, id));
  return to.layout() ? to.layout()->places.at(id) : "";
}

outcome<void> add_drive(command_line& to, const drive_plan& plan, std::optional<int> boot_index, bool takes_over,
                        const char* identity = nullptr) {
  auto file = TRY(open_drive(plan, to.guest().disk_mark, takes_over));
  auto path = to.give_as_file(std::move(file.fd));
  to.add_json("-object", limit_object(plan));
  if (auto thread = io_thread_of(plan, to.arch()); !thread.is_null()) to.add_json("-object", thread);
  to.add_json("-blockdev", drive_backend(plan, file, path));
  auto devices = TRY(drive_devices(plan, file, to.guest(), TRY(place_for(to, plan)), boot_index));
  if (identity != nullptr) devices.back()["device_id"] = identity;
  for (auto& device : devices) to.add_device(device);
  return {};
}

outcome<void> add_seed(command_line& to, const std::string& seed) {
  if (seed.empty()) return {};
  drive_plan drive;
  drive.kind = drive_kind::cdrom;
  drive.readonly = true;
  drive.cache = "writeback";
  for (const auto& cd : cds_of(to.hardware)) {
    drive.device = cd.device;
    drive.file = seed.substr(0, seed.rfind('/') + 1) + cd.file;
    if (auto done = add_drive(to, drive, std::nullopt, false, cd.identity); !done) return done;
  }
  return {};
}

size_t queues_for(const command_line& to, const std::string& id) {
  if (!to.layout()) return to.out.cpus;
  return to.layout()->queues.contains(id) ? to.layout()->queues.at(id) : 1;
}

outcome<void> add_nic(command_line& to, const nic_plan& given, bool kvm) {
  if (given.queues.empty())
    return fail(fault::unsupported, "Device \"" + name_of(given) + "\": virtual machines do not support this NIC type");
  auto id = device_id(name_of(given));
  auto plan = TRY(of_device(name_of(given), with_queues(on_bus(given, to.guest()), to.arch(), queues_for(to, id))));
  const bool vhost_ready = !to.layout() || to.layout()->vhost_ready.contains(id);
  auto vhost = open_vhost_net(plan, kvm && vhost_ready);
  if (!vhost) return tl::unexpected{vhost.error()};
  std::vector<std::string> vhost_numbers, tap_numbers;
  for (auto& each : *vhost) vhost_numbers.push_back(to.give(std::move(each)));
  for (const auto& queue : plan.queues) {
    unique_fd own{::fcntl(queue->get(), F_DUPFD_CLOEXEC, 0)};
    if (!own) return fail_errno(errno, "Device \"" + name_of(plan) + "\"");
    tap_numbers.push_back(to.give(std::move(own)));
  }
  auto backend = nic_backend_object(plan, tap_numbers, vhost_numbers);
  to.add("-netdev", to.guest().before_qemu_7_2 ? "tap" + option_text(backend, "type") : dump_json(backend));
  auto device = nic_device(plan, to.guest(), to.port_for(id, port_use::nic), vhost_ready);
  if (plan.boot_priority) device["bootindex"] = to.boot_indexes.at(name_of(plan));
  to.add_device(device);
  return {};
}

void add_share(command_line& to, machine_share& share) {
  auto id = share_backend(share.plan.device);
  to.add("-chardev", "socket,id=" + id + ",fd=" + to.give(std::move(share.socket)));
  to.add_device(share_device(share.plan, to.hardware, to.arch().bus, to.port_for(device_id(share.plan.device))));
}

outcome<void> add_tpm(command_line& to, unique_fd socket) {
  if (!socket) return {};
  if (!to.arch().tpm) return fail(fault::unsupported, "VMs of this architecture do not support a TPM");
  to.add("-chardev", "socket,id=tpm,fd=" + to.give(std::move(socket)));
  to.add("-tpmdev", "emulator,id=tpm,chardev=tpm");
  to.add_device(json{{"driver", to.arch().tpm}, {"tpmdev", "tpm"}});
  return {};
}

outcome<void> add_pci(command_line& to, const pci_plan& plan) {
  auto port = to.port_for(device_id(plan.device), plan.is_nic ? port_use::nic : port_use::other);
  for (auto& device : TRY(of_device(plan.device, pci_devices(plan, to.arch(), port)))) to.add_device(device);
  return {};
}

outcome<void> add_usb(command_line& to, const node_plan& usb) {
  auto place = TRY(to.place_on("usb", usb_host_id(usb)));
  to.add_device(usb_host_device(usb, place, to.give_as_file(TRY(open_usb_node(usb)))));
  return {};
}

// NICs of both kinds get their ports in the order of their names, because guests name them after the port.
outcome<void> add_nics(command_line& to, const boot_plan& plan, bool kvm) {
  auto pci = plan.pci.begin();
  for (const auto& nic : plan.nics) {
    for (; pci != plan.pci.end() && pci->device < name_of(nic); ++pci) TRY(add_pci(to, *pci));
    TRY(add_nic(to, nic, kvm));
  }
  for (; pci != plan.pci.end(); ++pci) TRY(add_pci(to, *pci));
  return {};
}

/// A state is of these devices, or it is not taken.
outcome<void> check_layout(const command_line& to, const boot_plan& plan, const std::vector<drive_plan>& drives,
                           const machine_ends& ends) {
  if (!to.layout()) return {};
  std::string port = to.arch().ports ? port_prefix : any_place;
  std::map<std::string, std::string> devices;
  for (const auto& drive : drives)
    devices.emplace(device_id(drive.device), needs_port(drive)     ? port
                                             : drive.bus == "sata" ? sata_prefix
                                             : drive.bus == "usb"  ? usb_prefix
                                                                   : "");
  if (!ends.seed.empty())
    for (const auto& cd : cds_of(to.hardware)) devices.emplace(device_id(cd.device), "");
  for (const auto& nic : plan.nics) devices.emplace(device_id(name_of(nic)), port);
  for (const auto& share : ends.shares) devices.emplace(device_id(share.plan.device), port);
  // No state has these.
  for (const auto& pci : plan.pci) devices.emplace(device_id(pci.device), "host");
  for (const auto& usb : plan.nodes) devices.emplace(device_id(usb.device), "host");
  return check_fit(*to.layout(), devices);
}

outcome<void> add_changing_devices(command_line& to, const boot_plan& plan, const machine_host& host,
                                   machine_ends& ends) {
  std::vector<drive_plan> drives;
  for (auto& drive : plan.drives) drives.push_back(on_bus(drive, to.guest()));
  TRY(check_layout(to, plan, drives, ends));
  bool micro = is_micro(plan.config);
  auto passed_nics = std::ranges::count(plan.pci, true, &pci_plan::is_nic);
  auto others =
      std::ssize(ends.shares) + std::ranges::count_if(drives, needs_port) + std::ssize(plan.pci) - passed_nics;
  auto ports = port_count(to.hardware, static_cast<int>(std::ssize(plan.nics) + passed_nics),
                          static_cast<int>(others) + (micro ? micro_spare_ports : spare_ports));
  if (to.arch().ports && ports > ports_max)
    return fail(fault::unsupported, "A VM can have at most " + std::to_string(ports_max - spare_ports) +
                                        " NICs and other PCI devices; disks with io.bus=virtio-scsi do not count");
  add_ports(to, to.layout() ? to.layout()->ports : ports, micro);
  to.boot_indexes = boot_indexes(drives, plan.nics, micro ? 1 : 0); // there the kernel is the first
  for (auto* drive : boot_order(drives))
    TRY(add_drive(to, *drive, to.boot_indexes.at(drive->device), host.shared_disks.contains(drive->device)));
  TRY(add_seed(to, ends.seed));
  TRY(add_nics(to, plan, host.kvm));
  for (auto& share : ends.shares) add_share(to, share);
  for (auto& usb : plan.nodes) TRY(of_device(usb.device, add_usb(to, usb)));
  return {};
}

} // namespace

outcome<hardware_layout> hardware_for(const boot_plan& plan, const machine_layout* state) {
  return state ? state->hardware : hardware_layout_of(plan.config);
}

outcome<uint64_t> machine_memory(const config_map& config, const machine_host& host) {
  auto text = get(config, "limits.memory");
  if (text.empty()) return memory_default;
  auto bytes = lxc::parse_size(text, host.memory);
  if (!bytes) return bytes;
  bool huge = is_true(get(config, "limits.memory.hugepages"));
  auto whole = *bytes - *bytes % (huge ? host.huge_page : 1 << 20);
  if (whole >= memory_min) return whole;
  return fail(fault::invalid, huge && *bytes >= memory_min ? "limits.memory is less than one of this host's huge pages"
                                                           : "limits.memory is too small for a virtual machine");
}

outcome<machine_cpus> machine_processors(const config_map& config, const machine_host& host) {
  auto text = get(config, "limits.cpu");
  if (text.empty()) return machine_cpus{};
  if (unsigned count = 0; parse_into(text, count)) {
    if (count == 0 || count > cpus_max) return fail(fault::invalid, "limits.cpu must be between 1 and 255");
    return machine_cpus{count, ""};
  }
  auto set = lxc::parse_cpu_list(text);
  if (set.empty() || set.size() > cpus_max)
    return fail(fault::invalid, "limits.cpu is neither a number nor a set: " + std::string{text});
  for (int cpu : set)
    if (std::find(host.cpus.begin(), host.cpus.end(), cpu) == host.cpus.end())
      return fail(fault::invalid, "limits.cpu names CPU " + std::to_string(cpu) + ", which this host does not have");
  return machine_cpus{static_cast<unsigned>(set.size()), std::string{text}};
}

cpu_placement placement_of(const config_map& config, const machine_cpus& cpus, const machine_host& host) {
  return place_cpus(cpus.count, lxc::parse_cpu_list(cpus.pinned), lxc::parse_cpu_list(get(config, "limits.cpu.nodes")),
                    host.topology);
}

outcome<std::vector<std::string>> split_words(std::string_view text) {
  std::vector<std::string> words;
  std::string word;
  bool within = false;
  char quote = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    char c = text[at];
    if (c == '\\' && quote != '\'') {
      if (++at == text.size()) return fail(fault::invalid, "raw.qemu ends within a word");
      word += text[at];
      within = true;
    } else if (quote != 0 ? c == quote : c == '"' || c == '\'') {
      quote = quote != 0 ? '\0' : c;
      within = true;
    } else if (quote == 0 && (c == ' ' || c == '\t' || c == '\n')) {
      if (within) words.push_back(std::move(word));
      word.clear();
      within = false;
    } else {
      word += c;
      within = true;
    }
  }
  if (quote != 0) return fail(fault::invalid, "raw.qemu ends within quotes");
  if (within) words.push_back(std::move(word));
  return words;
}

outcome<machine_command> make_command(const boot_plan& plan, const machine_host& host, machine_ends ends) {
  auto* arch = find_architecture(plan.architecture);
  if (!arch)
    return fail(fault::unsupported, "Virtual machines of architecture " + plan.architecture + " are not supported");
  if (auto good = check(plan); !good) return tl::unexpected{good.error()};
  auto raw = split_words(get(plan.config, "raw.qemu"));
  if (!raw) return tl::unexpected{raw.error()};
  auto overrides = TRY(parse_overrides(get(plan.config, "raw.qemu.conf")));
  auto hardware = hardware_for(plan, host.layout);
  if (!hardware) return tl::unexpected{hardware.error()};
  command_line to{*arch, host, *hardware};
  to.add("-nodefaults");
  to.add("-no-user-config");
  to.add("-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny");
  to.add("-name", "guest=" + doubled_commas(plan.key) + ",debug-threads=on");
  if (!plan.uuid.empty()) to.add("-uuid", plan.uuid);
  for (auto& [key, value] : plan.config)
    if (key.starts_with(firmware_string_prefix))
      to.add("-smbios", "type=11,value=" + doubled_commas(key.substr(firmware_string_prefix.size()) + "=" + value));
  TRY(add_board(to, plan, host));
  add_console(to);
  add_fixed_devices(to, ends, has_scsi_thread(to, plan, host), host.kvm);
  if (is_micro(plan.config))
    to.add("-display", "none");
  else
    add_screen(to, host);
  if (to.hardware == hardware_layout::lxd) add_lxd_devices(to, ends);
  if (auto done = add_tpm(to, std::move(ends.tpm)); !done) return tl::unexpected{done.error()};
  add_desktop(to, host);
  TRY(add_changing_devices(to, plan, host, ends));
  TRY(apply_overrides(to.out.words, overrides));
  for (auto& word : *raw) to.add(std::move(word));
  if (host.layout) to.add("-S");
  if (host.layout) to.add("-incoming", "defer");
  return std::move(to.out);
}

} // namespace troupe::qemu
