#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/repair_loop.hpp"
#include "net/nic_repair.hpp"

#include <set>

namespace troupe {

class guest_devices;
class instance;

/// Repairs the NICs and firewall rules of a running guest when the kernel reports that another program has changed
/// them.
class network_repair {
public:
  network_repair(instance& owner, guest_devices& devices);

  /// Watches the devices that the guest has now, and checks them once. Call it after each change of them.
  void follow_devices();
  /// Ends the repairs until the next `follow_devices`, and resolves their warning.
  void stop();

private:
  struct inspection;

  repair_loop::result check();
  void replug_missing(inspection& found);
  void forget_changed_nics(const device_map& before, const device_map& after);
  void report(const repair_list& repairs);

  instance& me_;
  guest_devices& devices_;
  actor_fibers notices_;
  std::shared_ptr<repair_loop> schedule_; // null: nothing is watched
  host_watch::subscription watch_;
  device_map watched_;
  std::map<std::string, nic_indexes> indexes_; // by device
  std::set<std::string> missing_;              // the NICs that the last check has not found
  std::string damaged_by_;                     // the program that has last changed the firewall tables
};

} // namespace troupe
