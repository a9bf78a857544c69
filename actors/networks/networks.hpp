#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/member_parts.hpp"
#include "net/network_driver.hpp"
#include "net/network_service.hpp"

namespace troupe {

/// A nic is about to be used: its name and MAC are made known to DHCP and DNS. -> dhcp_host, with the allocated
/// addresses
struct announce_host {
  std::string network;
  dhcp_host host;
  bool allocate_ipv4 = false, allocate_ipv6 = false; // reserve an address for it until it is forgotten
};
/// The nic's owner is gone: host entry and lease go too. -> unit
struct forget_host {
  std::string network, key, hwaddr;
};

/// INTERNAL, networks -> network: make the host equal to the record, or to what is not committed yet. -> unit
struct apply_network {
  std::optional<managed_network> wanted = {};
};
/// INTERNAL: take it down. Its record may be gone. -> unit
struct take_down_network {
  managed_network what;
};

/// The top-level actor that owns the firewall table and supervises the actors of the networks.
caf::behavior networks(caf::event_based_actor* self, services& with);

/// The actor of one managed network: its state on the host, its service process, and the NICs that it knows.
caf::behavior network(caf::event_based_actor* self, services& with, std::string name);

/// The saga that brings this member's network in line with the cluster's record. Blocks.
outcome<std::shared_ptr<saga>> plan_following(const services& with, const follow_record_of& request);
/// The network that a step is about. Only "network.make" includes the config.
managed_network network_of_step(const services& with, const saga_step& step);

} // namespace troupe
