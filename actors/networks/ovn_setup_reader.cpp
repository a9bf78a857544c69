#include "actors/networks/ovn_setup_reader.hpp"

#include "actors/networks/network_hosts.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/provider_rules.hpp"
#include "messages/try.hpp"
#include "net/names.hpp"

namespace troupe {
namespace {

std::vector<cidr> subnets_of_ovn(const managed_network& network) {
  std::vector<cidr> out;
  std::ranges::transform(ovn_families(network), std::back_inserter(out), &ovn_family::subnet);
  return out;
}

// A peer must not draw the traffic of the network itself, or of its other peers, by a route of one of its NICs.
std::vector<cidr> peer_prefixes(const snapshot& records, const managed_network& network, const managed_network& peer,
                                const std::vector<managed_network>& all_peers) {
  auto out = subnets_of_ovn(peer), foreign = subnets_of_ovn(network);
  for (auto& other : all_peers)
    if (other.id() != peer.id()) std::ranges::copy(subnets_of_ovn(other), std::back_inserter(foreign));
  for (auto& [nic, port] : ports_of(records, peer.id()))
    for (bool external : {false, true})
      for (auto& route : port.routes(external))
        if (std::ranges::none_of(foreign, [&](auto& subnet) { return overlap(subnet, route); })) out.push_back(route);
  return out;
}

// On a network of project default, the instances of other projects have the names that they have on a bridge.
std::string hostname_on(const snapshot& records, const managed_network& network, const std::string& nic) {
  auto [project, name] = network_id::of_key(nic);
  if (network.project != "default") return is_host_label(name) ? name : std::string{};
  return settled_name(records, instance_key(project, name), dns_name(project, name));
}

// The parent of a nested NIC may be on any network of the project. Empty: it has no port yet.
std::string parent_port_of(const snapshot& records, const ovn_setup& setup, const std::string& nic,
                           std::string_view device) {
  auto parent = instance_of_nic(nic) + '/' + std::string{device};
  for (auto& network : ovn_networks_in(records, setup.network.project))
    if (auto bytes = records.get(table::ovn, ovn_key("port", network.id(), parent));
        bytes && ovn_port::from_bytes(*bytes).active)
      return ovn_names{setup.owner, network.id()}.port(parent);
  return {};
}

class nic_reader {
public:
  nic_reader(const snapshot& records, ovn_setup& to)
      : records_{records}, to_{to}, families_{ovn_families(to.network)} {}

  void add(const std::string& key, const ovn_port& port) {
    auto options = rules_in(network_id::of_key(key).project).imposed_on(port.options, to_.network.project);
    ovn_nic nic{key,
                hostname_on(records_, to_.network, key),
                port.hwaddr,
                port.addresses,
                port.routes(false),
                port.routes(true),
                policy_of_nic(records_, to_.network, options),
                chassis_for(port),
                port.active};
    nic.rates = {rate_limit_of(options, "limits.egress"), rate_limit_of(options, "limits.ingress")};
    if (auto parent = get(port.options, "nested"); !parent.empty()) {
      nic.parent_port = parent_port_of(records_, to_, key, parent);
      nic.vlan = get(port.options, "vlan");
    }
    bool fits = std::ranges::all_of(nic.addresses, [&](auto& address) { return has_host(address); });
    if (!fits) std::erase_if(nic.addresses, [&](auto& address) { return !has_host(address); });
    nic.is_open = fits && network_id::of_key(key).project == to_.network.project;
    if (nic.hwaddr.empty() || nic.vlan.empty() != nic.parent_port.empty()) return;
    auto own = nic.addresses;
    for (auto* routes : {&nic.routes, &nic.external_routes}) own.insert(own.end(), routes->begin(), routes->end());
    inside_.insert(inside_.end(), own.begin() + std::ssize(nic.addresses), own.end());
    if (has_acl_keys(options)) to_.acls.ports.push_back({acl_port_key(key), {}, addresses_of(own, true), nic.policy});
    to_.nics.push_back(std::move(nic));
  }

  address_list inside() {
    for (auto& it : families_) inside_.push_back(it.subnet());
    return addresses_of(inside_, true);
  }

private:
  const provider_rules& rules_in(const std::string& project) {
    auto [known, is_new] = rules_.try_emplace(project);
    if (is_new) known->second = provider_rules::of(project_config(records_, project));
    return known->second;
  }

  static std::string acl_port_key(const std::string& nic) {
    auto [project, name] = network_id::of_key(nic);
    return instance_key(project, name) + '.' + nic.substr(nic.rfind('/') + 1);
  }

  // After a change of the subnet, a port has its old address until the next commit.
  bool has_host(const cidr& address) const {
    return std::ranges::any_of(families_, [&](auto& it) { return it.has_host(address); });
  }

  std::vector<std::string> chassis_for(const ovn_port& port) {
    std::vector<std::string> out;
    for (auto member : {port.bound.member, port.arriving.member}) {
      auto [known, is_new] = chassis_.try_emplace(member);
      if (is_new) known->second = chassis_of(records_, member).name;
      if (!known->second.empty()) out.push_back(known->second);
    }
    return out;
  }

  const snapshot& records_;
  ovn_setup& to_;
  std::vector<ovn_family> families_;
  std::vector<cidr> inside_;
  std::map<member_id, std::string> chassis_;
  std::map<std::string, provider_rules> rules_;
};

std::vector<std::string> gateways_of(const snapshot& records, const std::string& uplink) {
  std::vector<std::string> out;
  for (auto member : gateway_members(records))
    if (auto chassis = chassis_of(records, member); std::ranges::count(chassis.uplinks, uplink) > 0)
      out.push_back(chassis.name);
  return out;
}

} // namespace

std::vector<cidr> prefixes_of_peer(const snapshot& records, const std::string& peer_key) {
  auto id = network_id::of_key(peer_key);
  auto target = peer_targets(records, id)[peer_key.substr(peer_key.rfind('/') + 1)];
  auto peers = peered_networks(records, id);
  auto network = ovn_network(records, id);
  auto peer = std::ranges::find(peers, target, &managed_network::id);
  return network && peer != peers.end() ? peer_prefixes(records, *network, *peer, peers) : std::vector<cidr>{};
}

// An offline member stays, because OVN notices that by itself, and sooner. An evacuated one is better than none.
std::vector<member_id> gateway_members(const snapshot& records) {
  if (!is_clustered(records)) return {first_member};
  auto members = all_members(records);
  auto prefer = [&](const auto& is_better) {
    if (std::ranges::any_of(members, is_better)) std::erase_if(members, std::not_fn(is_better));
  };
  prefer([](const member_facts& it) { return !it.is_witness; });
  bool is_alone = std::ranges::count(members, true, &member_facts::online) == 1;
  prefer([](const member_facts& it) { return it.record.read([](auto m) { return m.getOvnChassis(); }); });
  prefer([](const member_facts& it) { return !is_evacuated(it) && it.state != member_state::LEAVING; });
  // A chassis that reaches no other takes itself for the one that is cut off, and claims no port that has candidates.
  if (is_alone) prefer([](const member_facts& it) { return it.online; });
  std::vector<member_id> out;
  std::ranges::transform(members, std::back_inserter(out), &member_facts::id);
  return out;
}

outcome<ovn_setup> read_ovn_setup(const snapshot& records, const managed_network& network) {
  auto id = network.id();
  ovn_setup out{network, ovn_owner(records), ovn_revision(records, id), uplink_of(records, network)};
  if (out.uplink) out.gateways = gateways_of(records, out.uplink->name);
  nic_reader nics{records, out};
  for (auto& [key, port] : ports_of(records, id)) nics.add(key, port);
  std::vector<cidr> gateways, resolvers;
  for (auto& it : ovn_families(network)) {
    gateways.push_back(it.gateway);
    std::ranges::copy(out.resolvers(it), std::back_inserter(resolvers));
  }
  out.acls.policy = policy_of(network.config);
  out.acls.inside = nics.inside();
  out.acls.host = addresses_of(gateways, false);
  out.acls.resolvers = addresses_of(resolvers, false);
  TRY(read_acls(records, id.project, out.acls));
  out.listeners = TRY(own_listeners(records, id));
  auto peers = peered_networks(records, id);
  for (auto& peer : peers) out.peers.push_back({peer, peer_prefixes(records, network, peer, peers)});
  return out;
}

} // namespace troupe
