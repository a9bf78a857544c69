#pragma once

#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/resources/hooks.hpp"

namespace troupe {

/// Adds the pools, volumes, networks and ACLs that the devices of an instance or a profile name.
inline void add_device_references(const snapshot& records, std::string_view project, const device_map& devices,
                                  references& out) {
  for (auto& [name, device] : devices) {
    auto pool = get(device, "pool"), network = get(device, "network"), parent = get(device, "parent");
    if (get(device, "type") == "disk" && !pool.empty()) {
      out.both(table::pools, std::string{pool});
      if (get(device, "path") != "/") out.both(table::custom_volumes, volume_of_disk(records, project, device).key());
    }
    if (get(device, "type") != "nic") continue;
    if (!network.empty()) out.both(table::networks, in_project(home_of(records, project, feature::networks), network));
    for (auto& acl : acl_names(device))
      out.both(network_tables().acls, in_project(network_of_nic(records, project, device).project, acl));
    if (!parent.empty()) out.holds.insert({table::networks, in_project("default", parent)}); // or any link of the host
  }
}

} // namespace troupe
