#pragma once

#include "actors/instances/host/host_change.hpp"
#include "actors/instances/host/path_watch.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/records/instance_records.hpp"
#include "runtime/fiber_mutex.hpp"

namespace troupe {

class instance;
class network_repair;
struct launched_guest;

/// What a running guest has of the host: its devices, limits and volumes, and the helper processes of its proxies.
/// Changes run one at a time, and update the status in memory. Functions that wait run on a fiber, whose caller holds
/// a reference to this object.
class guest_devices : public std::enable_shared_from_this<guest_devices> {
public:
  explicit guest_devices(instance& owner);
  ~guest_devices();

  const expansion& live() const { return live_; }
  /// The init process or QEMU that has these devices.
  const live_instance& process() const { return process_; }

  // ---- guest_devices.cpp

  /// After a start, whose processes the status has already.
  void take_over(launched_guest& launched);
  /// Gives the guest these devices and limits, ahead of the commit of that operation. After a failure, some of the
  /// change may have been made.
  outcome<void> change(const expansion& wanted, const std::string& operation);
  /// Returns to `former` from any state between it and `attempted`.
  outcome<void> roll_back(const expansion& former, const expansion& attempted);
  /// Changes to what the record says, and commits the status. After a failure, it rolls back and raises a warning.
  void follow_record();
  /// A VM learns the new sizes of its disks, and its agent mounts the shared directories.
  void refresh_disks();
  void start_disk_refresh();
  /// The VM has switched to its volume in another pool.
  void replace_root(const root_mount& root) { volumes_.root = root; }
  /// After the exit: gives everything back to the host. Returns the processes that hang in the kernel.
  std::vector<pid_t> release();

  // ---- device_recovery.cpp

  /// For a guest that an earlier actor has started.
  void load(const status_record& stored);
  /// Begins to look after that guest's NICs, helper processes and hot-plugged devices.
  void adopt();
  /// Acquires its volumes again, and waits for pools that are not open. A driver syncs a volume for a snapshot, and
  /// releases it after a stop, only if it was acquired.
  void start_reacquiring_volumes();
  /// A reboot from inside leaves a container with the devices of its start. It gets the present ones again.
  void restore_after_reboot();
  /// A function for any thread that restarts the helper process of a device.
  std::function<void(const std::string& device)> helper_restarter();

  // ---- device_hotplug.cpp

  /// Devices of the host have appeared or disappeared. The guest's devices that match them follow.
  void start_hotplug();

private:
  friend class network_repair;

  struct change_options {
    bool is_repair = false;                // any part of the wanted devices may exist already
    std::vector<expansion> also_from = {}; // further devices, of which any part may exist
  };
  fiber_mutex::guard lock_when_committed();
  /// The caller holds the lock.
  outcome<void> apply(expansion wanted, change_options options);
  outcome<host_change> prepare_change(expansion wanted, change_options options);
  host_change describe_change(expansion wanted);
  expansion with_running_keys(expansion wanted) const;
  void note_change();
  std::vector<pid_t> clear_host();
  void in_background(std::function<void()> work);

  void reacquire_volumes();
  void restart_helper(const std::string& device);
  void watch_optional_nodes();
  void hotplug();

  instance& me_;
  fiber_mutex changing_;
  std::string changed_by_; // the operation of the last change, which the record may not have yet
  live_instance process_;
  expansion live_;
  device_map booted_; // what it has started with
  instance_volumes volumes_;
  forwarders helpers_;
  std::unique_ptr<path_watch> node_watch_; // of the host's nodes for devices with required=false
  std::unique_ptr<network_repair> network_repair_;
  actor_fibers helper_timers_;
  bool is_loaded_ = false; // `live_` comes from the stored status, and has not been compared with the record yet
  bool is_released_ = false;
};

/// The guest's current process, as the status has it.
live_instance live_process_of(const instance& me, const expansion& live);
/// For a change of a running guest that has failed, and for which no client waits. `what` begins a sentence.
void warn_not_applied(const instance& me, const std::string& what, const error& cause);

} // namespace troupe
