#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/records.hpp"
#include "net/network_driver.hpp"
#include "net/network_service.hpp"

namespace troupe {

/// A network whose record was lost: as of a new one, and what is left of it on the host becomes its own again.
struct recover_network { // -> operation_record
  envelope<schema::NetworksPost> request;
};
struct delete_network { // -> operation_record
  std::string network;
  std::shared_ptr<const header> head;
};
struct update_network { // -> operation_record
  std::string network;
  envelope<schema::NetworkPut> request;
  std::string etag;
  bool patch = false;
  bool of_member = false; // it is for this member of a cluster, and says its own keys, too
};
struct rename_network { // -> operation_record
  std::string network, to;
  std::shared_ptr<const header> head;
};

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

/// find_network_driver, or what tests have instead.
using driver_lookup = const network_driver* (*)(std::string_view type);

/// The NETWORKS actor: admission, the daemon's one firewall table, and the way to each network's actor.
/// (envelope<NetworksPost>) -> operation_record
caf::behavior networks(caf::event_based_actor* self, services& with, driver_lookup drivers);

/// The NETWORK actor: one managed network, what serves it, and the cards that it knows.
caf::behavior network(caf::event_based_actor* self, services& with, std::string name, driver_lookup drivers);

} // namespace troupe
