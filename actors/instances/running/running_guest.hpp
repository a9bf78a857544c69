#pragma once

#include "actors/instances/host/exit_watch.hpp"
#include "actors/instances/running/exit_cause.hpp"
#include "actors/instances/running/guest_devices.hpp"

namespace troupe {

class guest_observer;
class health_monitor;

/// One run of a container or VM, from the end of its start to its exit. It lasts across reboots from inside.
/// Functions that change the status do so in memory, unless they say otherwise.
class running_guest {
public:
  running_guest(instance& owner, std::shared_ptr<guest_devices> its_devices);
  ~running_guest();

  const std::shared_ptr<guest_devices> devices;

  /// Puts the processes of a start or reboot into the status.
  void record_processes(const boot_result& processes);
  /// Takes their pidfds. Each callback runs at most once, on any thread. `init_exited` is only for containers.
  void watch(boot_result& processes, std::function<void()> exited, std::function<void()> init_exited);

  /// Begins the health probes, and follows the guest's addresses and OOM kills. `config` is the expanded one that it
  /// has started with. `is_resumed`: a VM goes on from a saved state or a migration.
  void observe_start(const config_map& config, bool is_resumed);
  /// The same for a new boot, whose health and OOM kills begin again.
  void observe_reboot();
  /// The same for a guest that an earlier actor has started. It also takes over the helper processes of the devices.
  void adopt();
  bool is_observed() const { return observer_ != nullptr; }
  /// The guest has exited. Its watches, probes and repairs end.
  void stop_observing();

  /// Brings the probes and the pending restart in line with the record, and commits any change.
  void follow_config();
  /// The conditions may have changed without a notification, as when a VM's agent has started.
  void sample_conditions();
  /// A stop has timed out or was cancelled, so the guest may still be shutting down. It is not restarted for its health
  /// for a while. `keeps_ephemeral`: that of the stop, which then holds for the guest's exit.
  void note_abandoned_stop(bool keeps_ephemeral);
  bool is_kept_after_exit() const { return is_kept_after_exit_; }
  /// Returns whether the guest has become ready for the first time since its boot.
  bool note_ready() { return !std::exchange(was_ready_, true); }
  /// Mounts the files of the current lxcfs in a container, in the background.
  void renew_lxcfs();

  /// QEMU has announced that it will exit.
  void note_exit_reason(const std::string& reason, bool is_panic);
  bool knows_exit_reason() const { return announced_exit_.has_value(); }
  /// After an exit that nobody has asked for.
  troupe::exit_cause exit_cause();

private:
  void observe_boot(const config_map& config, bool is_resumed);
  bool configure_probes(const config_map& config);

  instance& me_;
  std::unique_ptr<exit_watch> monitor_watch_, init_watch_;
  std::unique_ptr<guest_observer> observer_;
  std::unique_ptr<health_monitor> health_;
  std::optional<troupe::exit_cause> announced_exit_;
  bool was_ready_ = false;
  bool is_kept_after_exit_ = false;
};

} // namespace troupe
