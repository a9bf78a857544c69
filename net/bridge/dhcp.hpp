#pragma once

#include "messages/error.hpp"
#include "net/bridge/bridge.hpp"
#include "net/network_service.hpp"

#include <string>
#include <vector>

namespace troupe {

/// Argument vector of the network's dnsmasq (foreground, unprivileged user, nothing written but the
/// lease file); `dir` is the network's state directory. Empty when the plan needs neither DHCP nor DNS. The answer
/// depends only on the plan, `dir` and the bridge's index, so that a changed vector means: restart dnsmasq. Also makes
/// what dnsmasq needs in `dir`, whose parent must exist: DIR and DIR/dnsmasq.hosts belong to root and dnsmasq's group,
/// 0710 and 0750; DIR/dnsmasq.leases is 0600 (dnsmasq opens it before it drops root). All directories above DIR must
/// let others pass (0711).
outcome<std::vector<std::string>> dnsmasq_command(const bridge_plan& plan, const std::string& dir, int bridge_index);

/// The bridge's IPv6 address with the subnet that instances are configured from: at most a /64.
std::string served_ipv6(const bridge_plan& plan);
/// Writes the names of the instances on the other members of a fan. True: dnsmasq needs SIGHUP.
outcome<bool> write_peer_hosts(const bridge_plan& plan, const std::string& dir,
                               const std::vector<std::pair<std::string, std::string>>& hosts);

/// Whether dnsmasq can have its ports on this bridge, which is up: DNS on its addresses, DHCP. in_use: another program
/// has one; says which. Only while none runs for the bridge.
outcome<void> check_dhcp_ports(const bridge_plan& plan);

/// Writes the host's file NETWORK/dnsmasq.hosts/KEY (atomically); an equal one is left alone. dnsmasq notices new files
/// only. Calls for different keys may run in parallel.
outcome<dhcp_notice> add_dhcp_host(const std::string& dir, const dhcp_host& host);
/// Writes or removes the host's file in DIR/dnsmasq.aliases. Call it after `add_dhcp_host`, which validates the host.
outcome<dhcp_notice> set_dns_aliases(const std::string& dir, const dhcp_host& host, const std::string& domain);
/// Removes it and what an interrupted add left; gone already is fine.
outcome<dhcp_notice> remove_dhcp_host(const std::string& dir, const std::string& key);
/// All hosts the directory knows, to reconcile with; no directory: none.
outcome<std::vector<dhcp_host>> list_dhcp_hosts(const std::string& dir);
/// Removes what a killed daemon had not finished to write; nobody may be writing.
void sweep_dhcp_hosts(const std::string& dir);
/// Static leases, then those of dnsmasq's lease file that have not run out; the gateway rows are left to the caller.
/// A DHCPv6 lease shows the MAC in the client's DUID, or that of the host with its name, else none.
outcome<std::vector<dhcp_lease>> list_leases(const std::string& dir);
/// The MAC address of who else has a lease for one of the host's fixed addresses; empty: nobody.
outcome<std::string> find_lease_holder(const std::string& dir, const dhcp_host& host);
/// Tells dnsmasq that the leases of `hwaddr` are free (DHCPRELEASE, DHCPv6 RELEASE, sent as if on the bridge), so that
/// nothing of a deleted instance stays; call it before remove_dhcp_host. dnsmasq acts on it at once but does not
/// confirm; when it does not run the lease stays until it runs out. No lease is fine, and so is a bridge that is gone.
outcome<void> release_lease(const bridge_plan& plan, const std::string& dir, const std::string& hwaddr);

} // namespace troupe
