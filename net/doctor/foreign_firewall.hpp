#pragma once

#include "net/bridge/bridge.hpp"
#include "net/doctor/finding.hpp"

namespace troupe {

// The firewalls of other programs. An accept in our tables cannot overrule their drop, so Troupe reports it with the
// commands that open their rules. It never changes them. All functions block.

/// Probes whether instances on the bridge reach DHCP, DNS and other networks. Sends nothing if the host has no other
/// firewall.
outcome<finding> check_foreign_firewalls(const bridge_plan& plan, const network_setup& setup);
/// Of a bridge that the host provides, which gets no probe: whether br_netfilter sends its packets to a chain that
/// drops.
std::optional<finding> check_bridged_forwarding(const std::string& bridge);
/// The commands that let the fan's packets through the other firewalls of this host.
std::vector<std::string> overlay_fixes(const std::string& fan_link);

} // namespace troupe
