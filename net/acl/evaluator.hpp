#pragma once

#include "net/acl/acl.hpp"

namespace troupe {

// The definition of what ACLs mean. The firewall rules are tested against these pure functions.

/// The decision of one NIC about the first packet of a connection.
struct acl_verdict {
  struct match {
    std::string acl;
    uint32_t index; // in the ACL's list for this direction
    acl_action action;
  };
  acl_direction direction;
  acl_action action = acl_action::allow;
  bool baseline = false;           // the network needs such packets, so no rule applies
  const acl_port* port = nullptr;  // whose own policy applies; it points into the setup
  std::vector<match> matches = {}; // in the order of evaluation; none: the default decides
};

/// Which ends of a packet are behind an external interface of the bridge, and so no instances. The kernel chooses the
/// port of a routed packet after the firewall, so the ingress rules apply to that one in any case.
struct lan_ends {
  bool source = false, destination = false;
};

/// The sender's egress and then the receiver's ingress, for each end that is a NIC of the network.
std::vector<acl_verdict> evaluate(const acl_setup& setup, const packet& first, lan_ends lan = {});
/// That of the first verdict that does not allow the packet.
acl_action final_action(const std::vector<acl_verdict>& verdicts);

/// The ICMPv6 types of neighbor discovery and MLD that always pass. Only the host may advertise a router.
inline constexpr uint8_t baseline_icmp6_types[] = {130, 131, 132, 133, 135, 136, 143};

} // namespace troupe
