#pragma once

#include "backends/instance/instance_driver.hpp"
#include "backends/instance/qemu/architectures.hpp"
#include "backends/instance/qemu/cpu_placement.hpp"
#include "backends/instance/qemu/hardware_layout.hpp"
#include "backends/instance/qemu/machine_processor.hpp"
#include "backends/instance/qemu/machine_shares.hpp"

#include <string>
#include <vector>

namespace troupe::qemu {

struct machine_layout;

/// What the host and the driver bring to a machine.
struct machine_host {
  bool kvm = false;
  uint64_t memory = 0;                    // bytes, for percentages
  std::vector<int> cpus;                  // online ones
  std::string firmware_root;              // see `find_uefi_firmware`
  int first_descriptor = 0;               // number of the first one that QEMU gets
  const machine_layout* layout = nullptr; // of a machine whose state comes; without one it boots
  abilities processor = {};               // here, for that machine or for the plan's `cpu_features`
  bool spice = true;                      // QEMU has it
  uint64_t huge_page = 2 << 20;           // bytes, of those that a machine gets
  std::string no_kvm_reason = {};         // why KVM does not work on this host; empty: it works
  std::vector<host_cpu> topology = {};
  unsigned address_bits = 40;              // of physical addresses
  std::set<std::string> shared_disks = {}; // devices whose files the source of a live migration has open
  int qemu_major = 0;                      // of its version
  bool before_qemu_7_2 = false;
  std::string machine_type = {}; // for a boot; empty: the newest
};

/// Before this version, QEMU aborts if a disk on an I/O thread is reopened, or loses its NBD client. A virtio-blk disk
/// leaves its thread while the VM is paused, but the disks of a SCSI controller do not.
constexpr int safe_io_threads_since = 9;
constexpr const char* scsi_io_thread = "scsi-io";

/// The config drive and the two agent CDs in a VM's run directory. Each drive needs its own path, because I/O limits
/// are named after it.
constexpr const char *seed_name = "seed.iso", *agent_seed_name = "seed.iso.agent",
                     *lxd_agent_seed_name = "seed.iso.lxd-agent";

constexpr const char* qemu_agent_name = "qemu-agent"; // of the port's socket, and of its end in QEMU

/// The sockets on which QEMU listens, the config drive (empty: there is none), and who serves the plan's mounts.
struct machine_ends {
  unique_fd qmp, agent, qemu_agent;
  std::string seed = {};
  std::vector<machine_share> shares = {};
  unique_fd tpm = {};
};

/// QEMU's command line, and the descriptors it speaks of: the first is `first_descriptor` there, and so on.
struct machine_command {
  std::vector<std::string> words; // the program is the first
  std::vector<unique_fd> descriptors;
  std::string boot = {}; // the folder that it sees as /boot; empty: none
  guest_hardware guest = {};
  cpu_placement placement = {};
  unsigned cpus = 0; // that it starts with
};

/// The whole machine as data. Opens its drives and makes the variables of its firmware if there are none for this
/// choice of secure boot. `invalid`, `unsupported`: the plan cannot be had, by the sentence.
outcome<machine_command> make_command(const boot_plan& plan, const machine_host& host, machine_ends ends);

/// The layout of the state that the VM resumes from, if there is one; else the configured one.
outcome<hardware_layout> hardware_for(const boot_plan& plan, const machine_layout* state);

/// limits.memory in bytes, by default 1 GiB; limits.cpu as a number of CPUs, by default 1.
outcome<uint64_t> machine_memory(const config_map& config, const machine_host& host);
struct machine_cpus {
  unsigned count = 1;
  std::string pinned; // a set of the host's, or empty
};
outcome<machine_cpus> machine_processors(const config_map& config, const machine_host& host);
constexpr unsigned cpus_max = 255;
/// By limits.cpu and limits.cpu.nodes.
cpu_placement placement_of(const config_map& config, const machine_cpus& cpus, const machine_host& host);

/// Ports that are free for hot-plug in a fresh machine.
constexpr int spare_ports = 8, micro_spare_ports = 2; // each takes a kernel some time to set up
inline std::string port_name(int number) { return port_prefix + std::to_string(number); }

/// raw.qemu as words: blanks part them, quotes and backslashes keep them together, nothing else is special.
outcome<std::vector<std::string>> split_words(std::string_view text);

} // namespace troupe::qemu
