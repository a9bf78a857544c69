#pragma once

#include "backends/instance/instance_driver.hpp"
#include "backends/instance/qemu/architectures.hpp"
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
  std::string firmware_folder;            // instead of the architecture's own
  int first_descriptor = 0;               // number of the first one that QEMU gets
  const machine_layout* layout = nullptr; // of a machine whose state comes; without one it boots
  abilities processor = {};               // here, for that machine
  bool spice = true;                      // QEMU has it
  uint64_t huge_page = 2 << 20;           // bytes, of those that a machine gets
  std::string no_kvm_reason = {};         // why KVM does not work on this host; empty: it works
};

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

/// Ports that are free for hot-plug in a fresh machine.
constexpr int spare_ports = 8, micro_spare_ports = 2; // each takes a kernel some time to set up
constexpr const char* port_prefix = "port";
inline std::string port_name(int number) { return port_prefix + std::to_string(number); }

/// raw.qemu as words: blanks part them, quotes and backslashes keep them together, nothing else is special.
outcome<std::vector<std::string>> split_words(std::string_view text);

} // namespace troupe::qemu
