#include "backends/instance/qemu/machine_arguments.hpp"

#include "backends/instance/image_requirements.hpp"
#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/qemu/direct_boot.hpp"
#include "backends/instance/qemu/firmware.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_layout.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <fcntl.h>
#include <span>

namespace troupe::qemu {
namespace {

constexpr uint64_t memory_default = 1ULL << 30, memory_min = 64ULL << 20; // bytes
constexpr unsigned cpus_max = 255;
constexpr int console_bytes = 1 << 20;
constexpr int ports_on_slot = 8, first_port_slot = 16;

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

std::string doubled_commas(std::string text) {
  for (size_t at = 0; (at = text.find(',', at)) != std::string::npos; at += 2) text.insert(at, ",");
  return text;
}

/// Words and descriptors grow together.
class command_line {
public:
  command_line(const architecture& arch, const machine_host& host, hardware_layout chosen)
      : hardware{chosen}, arch_{arch}, layout_{host.layout}, first_{host.first_descriptor} {
    out.words.push_back(arch.program);
  }

  void add(std::string option) { out.words.push_back(std::move(option)); }
  void add(std::string option, std::string value) {
    add(std::move(option));
    add(std::move(value));
  }
  void add_json(std::string option, const json& value) { add(std::move(option), value.dump()); }
  /// In QEMU's older form: it makes all of those before the first that comes as JSON, and raw.qemu may have some, which
  /// are to come after ours.
  void add_device(const json& device) {
    auto text = device["driver"].get<std::string>();
    for (const auto& [name, value] : device.items()) {
      if (name == "driver") continue;
      text += "," + name + "=";
      if (value.is_string()) text += doubled_commas(value.get<std::string>());
      if (value.is_boolean()) text += value == true ? "on" : "off";
      if (value.is_number()) text += value.dump();
    }
    add("-device", std::move(text));
  }

  /// The descriptor's number in QEMU.
  std::string give(unique_fd fd) {
    out.descriptors.push_back(std::move(fd));
    return std::to_string(first_ + static_cast<int>(out.descriptors.size()) - 1);
  }
  /// A path by which QEMU opens the descriptor.
  std::string give_as_file(unique_fd fd) {
    auto set = std::to_string(++sets_);
    add("-add-fd", "fd=" + give(std::move(fd)) + ",set=" + set);
    return "/dev/fdset/" + set;
  }

  /// A virtio device (or another one, by its whole name) that stays for ever.
  void add_fixed(std::string driver, json properties) {
    if (driver.ends_with('-')) driver += arch_.bus;
    properties["driver"] = driver;
    if (arch_.root && !properties.contains("bus")) properties["bus"] = arch_.root;
    add_device(properties);
  }
  /// Where a device is plugged in that may go; empty: QEMU finds a place.
  std::string port_for(const std::string& device, port_use use = port_use::other) {
    if (layout_) return layout_->places.at(device);
    for (int port : port_order(hardware, use, ports))
      if (ports_taken_.insert(port).second) return port_name(port);
    return {};
  }
  const machine_layout* layout() const { return layout_; }

  const architecture& arch() const { return arch_; }
  machine_command out;
  const hardware_layout hardware;
  int ports = 0; // added so far

private:
  const architecture& arch_;
  const machine_layout* layout_;
  int first_, sets_ = 0;
  std::set<int> ports_taken_;
};

struct not_built {
  const char* key;
  const char* harmless; // the value that asks for nothing
};
constexpr not_built not_built_keys[] = {
    {"security.sev", "false"},       {"security.sev.policy.es", "false"}, {"raw.qemu.conf", ""},
    {"security.sev.session.dh", ""}, {"security.sev.session.data", ""},
};

outcome<void> check(const boot_plan& plan) {
  for (auto [key, harmless] : not_built_keys)
    if (auto value = get(plan.config, key); !value.empty() && value != harmless)
      return fail(fault::unsupported, std::string{key} + " is not supported for virtual machines");
  if (!plan.nodes.empty())
    return fail(fault::unsupported, "Device \"" + plan.nodes[0].device + "\" is not supported for virtual machines");
  return {};
}

outcome<void> add_kernel(command_line& to, const std::string& volume) {
  if (!to.arch().starter) return fail(fault::unsupported, "boot.profile=micro is not supported on this architecture");
  auto kernel = find_kernel(volume);
  if (!kernel) return tl::unexpected{kernel.error()};
  to.add("-bios", to.arch().starter);
  for (auto& word : kernel->words) to.add(std::move(word));
  to.out.boot = std::move(kernel->folder);
  return {};
}

constexpr uint64_t aligned_to = 2 << 20; // bytes; where huge pages are larger this does no harm

/// A file, because who serves folders to a machine has its memory as well, and one may come at any time.
json memory_of(const boot_plan& plan, uint64_t bytes) {
  json backend{{"qom-type", "memory-backend-file"}, {"id", "memory"}, {"size", bytes}, {"share", true}};
  if (!is_true(get(plan.config, "limits.memory.hugepages"))) {
    backend["mem-path"] = memory_folder;
    backend["align"] = aligned_to; // else the kernel shows them as small ones
    return backend;
  }
  backend["qom-type"] = "memory-backend-memfd";
  backend["hugetlb"] = backend["prealloc"] = true; // else it would die when the host has no more of them
  return backend;
}

outcome<void> add_machine(command_line& to, const boot_plan& plan, const machine_host& host) {
  auto memory = machine_memory(plan.config, host);
  auto cpus = machine_processors(plan.config, host);
  if (!memory) return tl::unexpected{memory.error()};
  if (!cpus) return tl::unexpected{cpus.error()};
  const auto& arch = to.arch();
  auto mode = boot_mode_of(plan.config, arch);
  if (!mode) return tl::unexpected{mode.error()};
  bool micro = is_micro(plan.config), uefi = *mode != boot_mode::bios && !micro,
       secure = *mode == boot_mode::secure && !micro;
  if (auto met = check_vm_requirements(plan.config, secure); !met && !host.layout) return met;
  std::string machine = arch.machine;
  if (auto* was = host.layout) {
    machine.replace(0, machine.find(','), was->type);
    memory = was->memory;
    cpus->count = was->cpus;
  }
  machine += ",memory-backend=memory";
  if (uefi) machine += ",pflash0=firmware,pflash1=nvram";
  if (arch.smm) machine += secure ? ",smm=on" : ",smm=off";
  auto count = std::to_string(cpus->count);
  // Emulated processors that enter system management mode at the same time hang, and so does one that comes later.
  bool in_turn = !host.kvm && secure && arch.smm;
  // Others come while it runs: so many as the host has.
  auto here = in_turn ? 0 : static_cast<unsigned>(std::min<size_t>(host.cpus.size(), cpus_max));
  auto most = std::to_string(host.layout ? host.layout->cpus_most : std::max(cpus->count, here));
  to.add("-machine", machine);
  to.add("-accel", host.kvm ? "kvm" : in_turn ? "tcg,thread=single" : "tcg,thread=multi");
  auto same = host.layout ? same_processor(host.layout->processor, host.processor) : outcome<std::string>{""};
  if (!same) return tl::unexpected{same.error()};
  to.add("-cpu", (host.kvm ? arch.kvm_cpu : arch.tcg_cpu) + *same);
  to.add("-smp", "cpus=" + count + ",maxcpus=" + most + ",sockets=1,cores=" + most + ",threads=1");
  to.add("-m", "size=" + std::to_string(*memory >> 20) + "M");
  to.add_json("-object", memory_of(plan, *memory));
  to.add("-rtc", "base=utc");
  if (arch.smm) {
    to.add("-global", "ICH9-LPC.disable_s3=1"); // nobody could wake it
    to.add("-global", "ICH9-LPC.disable_s4=1");
    if (secure) to.add("-global", "driver=cfi.pflash01,property=secure,value=on");
  }
  if (micro) return add_kernel(to, plan.root.path);
  if (!uefi) return {};
  auto firmware = open_firmware(arch, secure, host.firmware_folder, plan.root.path);
  if (!firmware) return tl::unexpected{firmware.error()};
  auto flash = [&to](const char* node, unique_fd file, bool readonly) {
    json bottom{{"driver", "file"}, {"filename", to.give_as_file(std::move(file))}, {"read-only", readonly}};
    to.add_json("-blockdev", json{{"driver", "raw"}, {"node-name", node}, {"read-only", readonly}, {"file", bottom}});
  };
  flash("firmware", std::move(firmware->code), true);
  flash("nvram", std::move(firmware->variables), false);
  return {};
}

/// Ports come in eights, the functions of one slot; each but the first devices' is free.
void add_ports(command_line& to, int count, bool micro) {
  // Port N must get bus N + 1, and the micro profile's firmware numbers the buses from the last address to the first.
  const bool reversed = micro && to.hardware == hardware_layout::lxd;
  for (int i = 0; to.arch().ports && i < count; ++i) {
    auto slot = first_port_slot + i / ports_on_slot;
    json port{{"driver", "pcie-root-port"},
              {"id", port_name(reversed ? count - 1 - i : i)},
              {"bus", to.arch().root},
              {"chassis", i + 1},
              {"io-reserve", 0},
              {"addr", json(std::to_string(slot) + "." + std::to_string(i % ports_on_slot))}};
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

/// Reachable by sockets only that QMP is given (add_client); SPICE insists on an address, which nobody else sees.
void add_screen(command_line& to, const machine_host& host) {
  to.add("-display", "none");
  to.add_fixed(to.arch().display, {{"id", "screen"}});
  to.add_fixed("virtio-keyboard-", json::object());
  to.add_fixed("virtio-tablet-", json::object());
  to.add("-vnc", "none");
  if (to.arch().smm && host.spice) to.add("-spice", "unix=on,addr=/run/spice,disable-ticketing=on");
}

/// A serial port with a name; `socket` is where QEMU listens for who talks to it, or empty: nobody does.
void add_port(command_line& to, const std::string& id, const std::string& name, unique_fd socket) {
  to.add("-chardev",
         socket ? "socket,id=" + id + ",server=on,wait=off,fd=" + to.give(std::move(socket)) : "null,id=" + id);
  to.add_device(json{{"driver", "virtserialport"}, {"id", id}, {"bus", "channels.0"}, {"chardev", id}, {"name", name}});
}

void add_fixed_devices(command_line& to, machine_ends& ends) {
  to.add_fixed("virtio-scsi-", {{"id", "scsi"}});
  to.add_json("-object", json{{"qom-type", "rng-builtin"}, {"id", "random"}});
  to.add_fixed("virtio-rng-", {{"rng", "random"}});
  to.add_fixed("virtio-balloon-", {{"id", "balloon"}});
  to.add_fixed("virtio-serial-", {{"id", "channels"}});
  if (to.arch().watcher) to.add_fixed(to.arch().watcher, json::object());
  add_port(to, "agent", "troupe.agent.0", std::move(ends.agent));
  add_port(to, qemu_agent_name, "org.qemu.guest_agent.0", std::move(ends.qemu_agent));
  // Where these ports are, stock images start the agent that they find on the config drive: ours.
  for (const char* name : {"incus", "lxd"})
    add_port(to, std::string{"stock-"} + name, std::string{"org.linuxcontainers."} + name, {});
  to.add("-chardev", "socket,id=qmp,server=on,wait=off,fd=" + to.give(std::move(ends.qmp)));
  to.add("-mon", "chardev=qmp,mode=control");
}

/// Adds what the loaders of Canonical's images look for: they are started by a port or the board's name, and copy the
/// agent from the share "config". The share is 9p, which prevents saving the VM's state only while it is mounted;
/// virtio-fs would always prevent it.
void add_lxd_devices(command_line& to, const machine_ends& ends) {
  add_port(to, lxd_layout_marker, "com.canonical.lxd", {});
  if (to.arch().firmware) to.add("-smbios", "type=2,manufacturer=Troupe,product=LXD");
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

outcome<void> add_drive(command_line& to, const drive_plan& plan, std::optional<int> boot_index,
                        const char* identity = nullptr) {
  auto file = open_drive(plan);
  if (!file) return tl::unexpected{file.error()};
  auto path = to.give_as_file(std::move(file->fd));
  to.add_json("-object", limit_object(plan));
  to.add_json("-blockdev", drive_backend(plan, *file, path));
  auto id = device_id(plan.device);
  auto device = drive_device(plan, needs_port(plan) ? to.port_for(id) : "", boot_index);
  if (!device) return tl::unexpected{device.error()};
  if (to.layout() && !needs_port(plan)) (*device)["scsi-id"] = std::stoi(to.port_for(id));
  if (identity != nullptr) (*device)["device_id"] = identity;
  to.add_device(*device);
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
    if (auto done = add_drive(to, drive, std::nullopt, cd.identity); !done) return done;
  }
  return {};
}

outcome<void> add_nic(command_line& to, const nic_plan& plan, bool kvm) {
  if (plan.queues.empty())
    return fail(fault::unsupported, "Device \"" + name_of(plan) + "\": virtual machines do not support this NIC type");
  auto id = device_id(name_of(plan));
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
  to.add_json("-netdev", nic_backend_object(plan, tap_numbers, vhost_numbers));
  to.add_device(nic_device(plan, to.arch().bus, to.port_for(id, port_use::nic), vhost_ready));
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

outcome<void> add_changing_devices(command_line& to, const boot_plan& plan, bool kvm, machine_ends& ends) {
  auto& seed = ends.seed;
  auto others =
      ends.shares.size() + static_cast<size_t>(std::count_if(plan.drives.begin(), plan.drives.end(), needs_port));
  auto spare = is_micro(plan.config) ? micro_spare_ports : spare_ports;
  auto ports = port_count(to.hardware, static_cast<int>(plan.nics.size()), static_cast<int>(others) + spare);
  add_ports(to, to.layout() ? to.layout()->ports : ports, is_micro(plan.config));
  int boot_index = is_micro(plan.config) ? 1 : 0; // there the kernel is the first
  for (auto* drive : boot_order(plan.drives))
    if (auto done = add_drive(to, *drive, boot_index++); !done) return done;
  if (auto done = add_seed(to, seed); !done) return done;
  for (const auto& nic : plan.nics)
    if (auto done = add_nic(to, nic, kvm); !done) return done;
  for (auto& share : ends.shares) add_share(to, share);
  return {};
}

/// A state is of these devices, or it is not taken.
outcome<void> check_layout(const boot_plan& plan, const machine_host& host, const machine_ends& ends) {
  if (!host.layout) return {};
  std::map<std::string, bool> devices;
  for (const auto& drive : plan.drives) devices.emplace(device_id(drive.device), !needs_port(drive));
  if (!ends.seed.empty())
    for (const auto& cd : cds_of(host.layout->hardware)) devices.emplace(device_id(cd.device), true);
  for (const auto& nic : plan.nics) devices.emplace(device_id(name_of(nic)), false);
  for (const auto& share : ends.shares) devices.emplace(device_id(share.plan.device), false);
  return check_fit(*host.layout, devices);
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
  if (auto fits = check_layout(plan, host, ends); !fits) return tl::unexpected{fits.error()};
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
  if (auto done = add_machine(to, plan, host); !done) return tl::unexpected{done.error()};
  add_console(to);
  add_fixed_devices(to, ends);
  if (is_micro(plan.config))
    to.add("-display", "none");
  else
    add_screen(to, host);
  if (to.hardware == hardware_layout::lxd) add_lxd_devices(to, ends);
  if (auto done = add_tpm(to, std::move(ends.tpm)); !done) return tl::unexpected{done.error()};
  if (auto done = add_changing_devices(to, plan, host.kvm, ends); !done) return tl::unexpected{done.error()};
  for (auto& word : *raw) to.add(std::move(word));
  if (host.layout) to.add("-S");
  if (host.layout) to.add("-incoming", "defer");
  return std::move(to.out);
}

} // namespace troupe::qemu
