#pragma once

#include "actors/networks/host_watch.hpp"
#include "actors/networks/networks.hpp"

namespace troupe {

/// `key`: see `instance_key`.
inline std::string instance_firewall_name(const state_dir& dir, const std::string& key) {
  return "troupe-" + dir.id + '-' + key;
}

/// Deletes this daemon's firewall tables that belong to no network and no running instance: now, and whenever another
/// program writes one. A saved ruleset brings such tables back, and with them the ports that were closed since.
host_watch::subscription watch_stray_tables(caf::event_based_actor* self, services& with);

} // namespace troupe
