#pragma once

#include "net/acl/acl.hpp"

namespace troupe {

/// What a restricted project imposes on each NIC of its instances, whatever their devices say.
struct provider_rules {
  bool filtering = false;
  std::string ingress = {}, egress = {}; // the highest rates
  std::vector<std::string> acls = {};    // of project default

  static provider_rules of(const config_map& project);
  bool operator==(const provider_rules&) const = default;
  bool any() const { return *this != provider_rules{}; }
  /// The options of a NIC on a network of the project `home`, with these rules.
  config_map imposed_on(config_map nic, const std::string& home = "default") const;
};

/// Of a device that has the options of its network.
bool is_bridged_nic(const config_map& device);
/// In bits per second; 0: none. `option`: limits.ingress or limits.egress.
uint64_t rate_limit_of(const config_map& nic, std::string_view option);

} // namespace troupe
