#pragma once

#include "actors/messaging/serial_task.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/networks.hpp"

namespace troupe {

/// `key`: see `instance_key`.
inline std::string instance_firewall_name(const state_dir& dir, const std::string& key) {
  return "troupe-" + dir.id + '-' + key;
}

/// Deletes this daemon's firewall tables that belong to no network and no running instance: now, and whenever another
/// program writes one. A saved ruleset brings such tables back, and with them the ports that were closed since.
class stray_table_sweeper {
public:
  stray_table_sweeper(caf::event_based_actor* self, services& with);

private:
  void sweep();

  services& with_;
  const std::shared_ptr<std::atomic<bool>> is_requested_ = std::make_shared<std::atomic<bool>>(); // limits the messages
  serial_task sweeps_;
  actor_fibers callbacks_;
  host_watch::subscription watch_;
};

} // namespace troupe
