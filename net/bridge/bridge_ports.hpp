#pragma once

#include "net/netlink.hpp"
#include "net/network_setup.hpp"

namespace troupe {

// The ports that a bridge's config names: tunnels and external interfaces.

/// An interface that a network creates for itself.
struct own_link {
  std::string name;
  std::string kind;       // vxlan, gretap, ip6gretap or vlan
  std::string lower = {}; // the interface that it uses; a multicast tunnel without one uses the default route's
  std::optional<cidr> local = {}, remote = {};
  uint32_t id = 0; // VNI or VLAN
  uint16_t port = 0;
  uint8_t ttl = 0;
  bool learns = true; // the addresses of remote ends, from their frames
  std::string hwaddr = {};
};

struct external_interface {
  std::string name;
  std::optional<own_link> created = {}; // unless the host provides it
};
std::optional<std::vector<external_interface>> parse_external_interfaces(std::string_view list);
/// An incomplete tunnel is left out, so that its keys can be set one by one.
outcome<std::vector<own_link>> tunnels_of(const std::string& bridge, const config_map& config);

/// Creates the interface, or replaces it if its parameters differ, and brings it up. `master`: 0 for none.
outcome<netlink::link_ptr> ensure_own_link(nl_sock* socket, const own_link& wanted, uint32_t mtu, int master,
                                           repair_list& changes);
/// Only an interface that `ensure_own_link` has created.
outcome<void> remove_own_link(nl_sock* socket, const std::string& name);

/// Refuses an interface that the host uses: as a port it would lose its connectivity. A missing one is fine.
outcome<void> check_external_interface(nl_sock* socket, const std::string& name, const std::string& bridge);
outcome<void> attach_external_interface(nl_sock* socket, const std::string& name, rtnl_link* bridge,
                                        repair_list& changes);
outcome<void> detach_external_interface(nl_sock* socket, const std::string& name, int bridge);

/// Lets a frame leave by the port that it came from. With br_netfilter, that is the way from an instance to a listen
/// address that leads back to it. Only the ports of instances are changed. `port` empty: all of them.
outcome<void> set_hairpin(nl_sock* socket, int bridge, const std::string& port, bool enabled,
                          const std::vector<external_interface>& except = {});

} // namespace troupe
