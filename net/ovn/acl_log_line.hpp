#pragma once

#include "net/packet.hpp"

namespace troupe {

/// A packet that ovn-controller has logged for an ACL row.
struct ovn_logged_packet {
  std::string name, verdict; // allow, drop or reject
  packet what;
  bool is_first = true; // false: a later segment of a TCP connection
};

/// nullopt: the line of ovn-controller's log is about something else.
std::optional<ovn_logged_packet> parse_acl_log_line(std::string_view line);

} // namespace troupe
