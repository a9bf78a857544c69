#pragma once

#include "messages/error.hpp"

#include <string>
#include <vector>

namespace troupe {

// The userspace datapath of Open vSwitch ends a tunnel only at an address of one of its bridges. The host's own address
// stays where it is: the bridges of all members are joined by VXLAN, and have addresses of their own.

inline constexpr const char *underlay_bridge = "troupe-tun", *underlay_port = "troupe-vxlan";

/// The address of that member's bridge.
std::string underlay_address(uint32_t member);

/// Creates the VXLAN interface, and makes it flood to exactly these peers.
outcome<void> apply_underlay_port(const std::string& own, const std::vector<std::string>& peers);
/// Once Open vSwitch has created the bridge.
outcome<void> address_underlay_bridge(uint32_t member);
outcome<void> remove_underlay_port();

} // namespace troupe
