#pragma once

#include "backends/instance/agent/agent_client.hpp"
#include "backends/instance/qemu/architectures.hpp"
#include "backends/instance/qemu/job_watch.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_console.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_shares.hpp"
#include "backends/instance/qemu/qmp_client.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <set>
#include <string>

namespace troupe::qemu {

/// A machine that runs, as this daemon talks to it. Thread-safe; each call waits for QEMU, within bounds.
class machine {
public:
  using news_sink = std::function<void(const machine_news&)>;
  /// Connects; QEMU need not answer yet. `news` is called on the loop's thread.
  static outcome<std::shared_ptr<machine>> open(socket_loop& loop, std::string key, std::string directory,
                                                machine_process process, news_sink news);

  const machine_process process;
  const guest_hardware guest;
  const std::shared_ptr<qmp_client> qmp;
  const std::shared_ptr<machine_console> console;
  const std::shared_ptr<job_watch> jobs;
  std::shared_ptr<agent_client> agent; // set before anybody else knows the machine
  /// Who can be asked inside: our agent, else QEMU's; nullptr: there is neither.
  std::shared_ptr<basic_agent> anybody_inside();

  // Changes of hardware; adding what is there and removing what is not succeed.
  outcome<void> add(const drive_plan& drive);
  outcome<void> remove(const drive_plan& drive);
  outcome<void> add(const nic_plan& nic);
  outcome<void> remove(const nic_plan& nic);
  outcome<void> add(const pci_plan& plan);
  outcome<void> remove(const pci_plan& plan);
  outcome<void> add(const node_plan& usb);
  outcome<void> remove(const node_plan& usb);
  /// Folders. What is there stays, and is mounted inside if it is not: the guest's agent may have begun anew. If who
  /// served it has died, somebody else does. in_use: somebody inside does not let go of it.
  outcome<void> show(const share_host& host, const mount_plan& folder, const id_range& ids);
  outcome<void> hide(const mount_plan& folder);
  /// Processors come while it runs; those that it has stay until it ends. `unsupported`: it cannot have so many.
  outcome<void> have_processors(unsigned count);
  /// Bounds what a disk does, and shows the guest how large its file has become. A disk that is not there is no error.
  outcome<void> limit(const disk_limit& disk);

  /// `busy`: call again soon. Windows takes the first press for a request to wake its screen, and needs a second.
  outcome<void> press_power_button();

  outcome<unique_fd> display(std::string_view protocol);
  outcome<std::string> screenshot();

private:
  struct deletions; // what QEMU told of
  machine(machine_process p, guest_hardware g, std::shared_ptr<qmp_client> q, std::shared_ptr<machine_console> c,
          std::shared_ptr<job_watch> j, std::shared_ptr<deletions> gone, std::shared_ptr<basic_agent> other)
      : process{p}, guest{std::move(g)}, qmp{std::move(q)}, console{std::move(c)}, jobs{std::move(j)},
        deletions_{std::move(gone)}, qemu_agent_{std::move(other)} {}
  outcome<bool> has(const std::string& device);
  outcome<void> add(machine_share share, hardware_layout layout);
  /// Whether there is somebody behind the folder.
  outcome<bool> is_served(const std::string& device);
  outcome<void> has_screen();
  outcome<hardware_layout> hardware();
  outcome<std::set<std::string>> taken_places();
  outcome<std::string> free_port(port_use use);
  outcome<void> add_drive_devices(const drive_plan& drive, const drive_file& file);
  /// `inner`: the devices that go with it.
  outcome<void> remove_device(const std::string& device, const std::vector<std::string>& inner = {});

  std::shared_ptr<deletions> deletions_;
  std::shared_ptr<basic_agent> qemu_agent_;
  std::atomic<std::chrono::steady_clock::time_point> first_press_{};
};

} // namespace troupe::qemu
