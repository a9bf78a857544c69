#pragma once

#include "net/network_driver.hpp"

namespace troupe {

// What a network's actor does to the host on a blocking thread, beside the calls of its driver.

/// Loads br_netfilter if the setup has ACLs. Returns what they cannot filter on this kernel; empty: nothing.
std::string prepare_kernel_for_acls(const network_setup& setup);

/// Ends the connections that `before` let through or translated, and `now` would not.
outcome<void> forget_stale_flows(const network_setup& before, const network_setup& now);

/// The interface, its index, the DNS server and the domain that systemd-resolved should have. Empty: nothing.
std::vector<std::string> resolver_settings(const network_driver& driver, const managed_network& network,
                                           int link_index);
/// Does nothing unless systemd-resolved runs in our network namespace. Empty settings undo those of `link`.
outcome<void> configure_resolver(const std::string& link, const std::vector<std::string>& settings);

/// Lets dnsmasq parse the lines of raw.dnsmasq.
outcome<void> check_raw_dnsmasq(const std::string& lines);
/// Runs a program with `input` as its standard input, and returns its output.
outcome<std::string> run_with_input(std::vector<std::string> command, const std::string& input);

} // namespace troupe
