#pragma once

#include "actors/config/instance_nics.hpp"

#include <optional>

namespace troupe {

// What the host's firewall does for an instance's cards and proxies.

/// What the firewall does for a proxy. One that leads to any address leads to the first fixed one of that kind;
/// nullopt: the instance has none.
std::optional<nat_rule> nat_of(const expansion& effective, const config_map& proxy);
/// Proxies that the firewall does.
std::vector<nat_rule> nats_of(const expansion& effective);
/// Whether the firewall has anything to do for it.
bool has_rules(const expansion& effective);
/// All of the firewall's part, by the table that is the instance's own.
/// True: another program had changed it.
outcome<bool> apply_rules_of(const expansion& effective, const std::string& table);

} // namespace troupe
