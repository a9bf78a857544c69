#pragma once

#include "messages/unique_fd.hpp"
#include "net/nic.hpp"

namespace troupe {

/// Makes the link that a virtual machine's card ends in on the host, up and with its mark: a tap, on its bridge if it
/// has one, which is there for as long as somebody holds the descriptor; or, for a macvlan card, a macvtap on its
/// parent, which stays until it is removed. already_exists: there is a link of that name. Blocks.
outcome<unique_fd> open_tap(const nic_link& nic);
/// Opens one more queue of that link.
outcome<unique_fd> open_tap_queue(const nic_link& nic);

/// The name of a macvtap, which no other card has as long as none has its MAC address.
std::string macvtap_name(const std::string& hwaddr);

} // namespace troupe
