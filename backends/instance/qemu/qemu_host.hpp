#pragma once

#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/qemu/machine_arguments.hpp"

#include <atomic>
#include <future>
#include <map>
#include <mutex>
#include <string>

namespace troupe::qemu {

/// What this host offers to virtual machines. Any thread. What it lacks is asked for again: a module may be loaded and
/// a package installed meanwhile.
class qemu_host {
public:
  /// `helper`: the program troupe-qemu. QEMU is asked for its version at once, on a thread: the first client wants it.
  /// `directory`: what it said is kept there, since QEMU takes longer to say it than the daemon takes to start.
  qemu_host(std::string helper, const std::string& directory);

  const std::string& version() const { return said_.get().version; } // of QEMU, "7.2.22"; empty: it is not installed
  /// What sizes are judged by.
  machine_host measures() const;
  /// What a VM gets that boots, or that resumes from a state with this layout. Probes KVM until it works, and blocks
  /// for that long. Fails if the probe itself cannot be run: that is no reason to emulate.
  outcome<machine_host> offer(const boot_plan& plan, const machine_layout* layout) const;
  /// See vm_accelerators::host_accelerator.
  std::string_view accelerator() const;

  /// The CPU features that a VM of the host's architecture can have. Blocks.
  abilities cpu_features() const;
  /// The agent for guests of that architecture, given the path of the one for the host's.
  static outcome<std::string> agent_for(const std::string& architecture, const std::string& own);

  const lxc::host_facts facts = lxc::read_host();

private:
  struct saying {
    std::string version;
    bool spice = false;
  };
  static saying ask(const std::string& kept);
  outcome<void> check_kvm() const;                               // as `probe`, but a success is remembered
  bool spice() const;                                            // which Debian 13 has as a package of its own
  abilities processor(const architecture& arch, bool kvm) const; // asked until it is known

  const std::string helper_;
  // Read when the first VM needs them.
  const std::shared_future<std::vector<host_cpu>> topology_ =
      std::async(std::launch::deferred, [] { return read_host_cpus(); });
  const std::shared_future<unsigned> address_bits_;
  std::shared_future<saying> said_;
  enum class kvm_support : uint8_t { unknown, works, missing };
  mutable std::atomic<kvm_support> kvm_{kvm_support::unknown};
  mutable std::atomic<bool> spice_{false};
  mutable std::mutex lock_;
  mutable std::map<std::pair<std::string, bool>, abilities> processors_; // by architecture, with KVM or not
  const std::chrono::steady_clock::time_point first_probe_due_;
  const std::shared_future<void> first_probe_; // last: its thread uses the members above
};

/// Reports how a VM was started: "kvm"; "no-kvm", with the reason; "resumed-emulated" on a host with KVM; or
/// "foreign" for a guest of another architecture.
machine_news accelerator_news(const boot_plan& plan, const machine_host& host);

} // namespace troupe::qemu
