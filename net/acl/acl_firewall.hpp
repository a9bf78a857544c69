#pragma once

#include "net/acl/acl.hpp"
#include "net/firewall/tables.hpp"

namespace troupe {

struct acl_bridge {
  std::string name;
  uint16_t log_group = 0; // of nflog; 0: nothing is logged
  std::vector<std::string> lan_ports = {};
  // Of a fan:
  std::string overlay = {}; // the interface to the other members
  cidr relay = {};          // this member's address among `acl_setup::relays`
};

/// The sets and chains that enforce the ACLs of a bridge. The rules are in the family inet, which has connection
/// tracking and rejects on every kernel. Packets between the bridge's ports get there through br_netfilter.
firewall_table acl_firewall(const acl_setup& setup, const acl_bridge& bridge);

/// The marks of connections with a machine behind an external interface.
inline constexpr uint32_t from_lan_mark = 0x176, to_lan_mark = 0x177;

/// Whether the kernel can match the bridge of a frame. Without that, frames other than ARP and IP pass between the
/// ports of a bridge with ACLs. Blocks on the first call.
bool can_filter_frames();

/// The rule that has logged a packet.
struct acl_hit {
  std::string acl; // empty: the default of the policy
  std::string direction, index, action;
};
std::optional<acl_hit> parse_log_prefix(std::string_view prefix);

} // namespace troupe
