#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/member_parts.hpp"
#include "net/network_driver.hpp"
#include "net/network_service.hpp"

namespace troupe {

struct host_addresses_reply : command<mail::HostAddresses> {
  host_addresses_reply(const dhcp_host& host)
      : command{[&](auto m) {
          m.setIpv4(host.ipv4);
          m.setIpv6(host.ipv6);
        }} {}
};
/// A NIC is about to be used: DHCP and DNS learn its name and MAC address. An allocated address is reserved until the
/// NIC is forgotten.
struct announce_host : command<mail::AnnounceHost, host_addresses_reply> {
  announce_host(const std::string& network, const dhcp_host& host, bool allocate_ipv4 = false,
                bool allocate_ipv6 = false);
  dhcp_host host() const;
};
/// An instance is gone: the host entries and leases of its NICs are removed.
struct forget_host : command<mail::ForgetHost> {
  explicit forget_host(const std::string& key) : command{[&](auto m) { m.setKey(key); }} {}
};

void encode(mail::Network::Builder into, const managed_network& from);
managed_network decode(mail::Network::Reader from);

/// From `networks`: bring the host in line with the record, or with a network that is not committed yet.
struct apply_network : command<mail::ApplyNetwork> {
  apply_network() = default;
  explicit apply_network(const managed_network& wanted) : command{[&](auto m) { encode(m.initWanted(), wanted); }} {}
};
/// From `networks`: remove it from the host. Its record may be gone.
struct take_down_network : command<mail::RemoveNetwork> {
  explicit take_down_network(const managed_network& what) : command{[&](auto m) { encode(m.initNetwork(), what); }} {}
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
