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
/// A NIC is about to be created: DHCP and DNS learn its name and MAC address, and its ACLs take effect. An allocated
/// address is reserved until the NIC is forgotten.
struct attach_nic : command<mail::AttachNic, host_addresses_reply> {
  struct details {
    std::string host_name = {};
    config_map options = {}; // of the device
    bool allocate_ipv4 = false, allocate_ipv6 = false;
    std::string nic = {}; // PROJECT/INSTANCE/DEVICE
  };
  attach_nic(const network_id& network, const dhcp_host& host, const details& more);
  network_id network() const { return {(*this)->getProject(), (*this)->getNetwork()}; }
  dhcp_host host() const;
};
/// A NIC no longer exists on the host. Its name and its addresses stay reserved.
struct detach_nic : command<mail::DetachNic> {
  detach_nic(const network_id& network, const std::string& key, const std::string& nic = {});
  network_id network() const { return {(*this)->getProject(), (*this)->getNetwork()}; }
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

/// The top-level actor that supervises the actors of the networks, and keeps the DNS and BGP servers running.
caf::behavior networks(caf::event_based_actor* self, services& with);

/// The actor of one managed network: its state on the host, its service process, and the NICs that it knows.
caf::behavior network(caf::event_based_actor* self, services& with, network_id id);

/// The saga that brings this member's network in line with the cluster's record. Blocks.
outcome<std::shared_ptr<saga>> plan_following(const services& with, const follow_record_of& request);
/// The network that a step is about. Only "network.make" includes the config.
managed_network network_of_step(const services& with, const saga_step& step);
/// The step that applies all that depends on the record on this host.
saga_step refresh_step(const record_key& changed);
/// A network's actor has committed this record of table::network_status: zones and BGP follow. Nobody waits.
void announce_status(caf::event_based_actor* self, const services& with, const std::string& key);

/// The name of a network's firewall tables.
inline std::string firewall_name(const state_dir& dir, const network_id& id) {
  return "troupe-" + dir.id + '.' + id.host_name();
}
/// The one table in which releases up to format 8 kept the rules of all networks.
inline std::string former_firewall_name(const state_dir& dir) { return "troupe-" + dir.id; }

} // namespace troupe
