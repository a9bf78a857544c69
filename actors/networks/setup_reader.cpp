#include "actors/networks/setup_reader.hpp"

#include "actors/networks/ovn_setup_reader.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "net/bridge/fan.hpp"
#include "runtime/listen_address.hpp"

namespace troupe {
namespace {

// The gaps between the ranges of the list. Offset -2 of a single address is the one before it.
address_list complement_of(const address_list& list) {
  address_list out;
  for (auto [rest, last] : address_list_of({"0.0.0.0/0", "::/0"})) {
    bool has_rest = true;
    for (auto& range : list) {
      if (range.first.family != last.family) continue;
      if (range.first.bytes != rest.bytes) out.push_back({rest, nth_address(range.first, -2)});
      has_rest = range.last.bytes != last.bytes;
      rest = nth_address(range.last, 1);
    }
    if (has_rest) out.push_back({rest, last});
  }
  return out;
}

// The name of an ACL stands for the NICs of that network that have the ACL.
address_list users_of_acl(const acl_setup& setup, const std::string& name) {
  if (std::ranges::count(setup.policy.acls, name) > 0) return setup.inside;
  std::vector<address_range> out;
  for (auto& port : setup.ports)
    if (std::ranges::count(port.policy.acls, name) > 0) std::ranges::copy(port.addresses, std::back_inserter(out));
  return merged(std::move(out));
}

outcome<address_list> resolve_subject(const snapshot& records, const std::string& project, const acl_setup& setup,
                                      const std::string& name) {
  if (name == "@internal") return setup.inside;
  if (name == "@external") return complement_of(setup.inside);
  if (auto peer = peer_in_subject(name); !peer.empty())
    return addresses_of(prefixes_of_peer(records, in_project(project, peer)), true);
  if (!name.starts_with('$')) return users_of_acl(setup, name);
  auto set =
      load<schema::NetworkAddressSet>(records, network_tables().address_sets, in_project(project, name.substr(1)));
  if (!set) return fail(fault::not_found, "address set " + name + " does not exist");
  return address_list_of(set->read([](auto it) { return to_vector(it.getAddresses()); }));
}

void add_acl_port(const snapshot& records, network_setup& to, const std::string& key, std::string_view bytes,
                  bool is_here) {
  message<schema::NetworkPort>::from_bytes(bytes).read([&](schema::NetworkPort::Reader port) {
    auto options = to_map(port.getOptions());
    if (!has_acl_keys(options)) return;
    to.acls.ports.push_back({key, is_here ? text(port.getHostName()) : "",
                             address_list_of(to_vector(port.getAddresses())),
                             policy_of_nic(records, to.network, options)});
  });
}

void add_fan_peer(const snapshot& records, network_setup& to, const member_facts& member) {
  auto id = to.network.id();
  auto theirs =
      load<schema::NetworkSpec>(records, table::reports, report_key(member.location(), table::own_networks, id.key()));
  if (!theirs) return;
  auto& peer = to.peers.emplace_back(
      network_peer{theirs->read([&](auto spec) { return to_network(records, spec); }), host_of(member.address)});
  peer.network.member = member.id;
  each_reported_status(records, member.id, id, status_kind::port,
                       [&](auto& key, auto bytes) { add_acl_port(records, to, key, bytes, false); });
  each_reported_status(records, member.id, id, status_kind::name, [&](auto&, std::string_view bytes) {
    message<schema::NetworkName>::from_bytes(bytes).read([&](schema::NetworkName::Reader name) {
      for (auto address : name.getAddresses()) to.peer_hosts.emplace_back(address, name.getHostname());
    });
  });
}

template <class Schema>
outcome<void> add_listeners(const snapshot& records, table where, const network_id& id, member_id member,
                            outcome<address_listener> (*parse)(typename Schema::Reader),
                            std::vector<address_listener>& to) {
  for (auto& key : keys_of(records, where, id.key() + '/')) {
    auto record = *load<Schema>(records, where, key);
    if (record.read([](auto it) { return it.getMember(); }) == member) to.push_back(TRY(record.read(parse)));
  }
  return {};
}

} // namespace

address_list addresses_of(const std::vector<cidr>& subnets, bool whole) {
  std::vector<address_range> out;
  for (auto subnet : subnets) {
    if (!whole) subnet.prefix = subnet.width();
    out.push_back(range_of(subnet));
  }
  return merged(std::move(out));
}

// A NIC that was stopped while the daemon was down may name an ACL that is gone. Its other ACLs and its default apply.
acl_policy policy_of_nic(const snapshot& records, const managed_network& network, const config_map& options) {
  auto out = policy_of(network.config, options);
  std::erase_if(out.acls,
                [&](auto& name) { return !records.get(network_tables().acls, acl_key(network.project, name)); });
  return out;
}

outcome<void> read_acls(const snapshot& records, const std::string& project, acl_setup& acls) {
  auto names = acls.policy.acls;
  for (auto& port : acls.ports) std::ranges::copy(port.policy.acls, std::back_inserter(names));
  auto reader_in = [&](const std::string& home) {
    return subject_reader{[&, home](auto& name) { return resolve_subject(records, home, acls, name); }, home};
  };
  auto own = reader_in(project), of_provider = reader_in("default");
  for (auto& name : names) {
    if (acls.acls.contains(name)) continue;
    auto acl = load<schema::NetworkAcl>(records, network_tables().acls, acl_key(project, name));
    auto& subjects = name.find('/') == std::string::npos ? own : of_provider;
    if (!acl) return fail(fault::invalid, "Network ACL \"" + name + "\" does not exist");
    acls.acls[name] = TRY(acl->read([&](auto it) { return parse_acl(it, subjects); }));
  }
  return {};
}

outcome<std::vector<address_listener>> own_listeners(const snapshot& records, const network_id& id) {
  return listeners_on(records, id, ovn_network(records, id) ? 0 : own_number(records));
}

outcome<std::vector<address_listener>> listeners_on(const snapshot& records, const network_id& id, uint32_t member) {
  std::vector<address_listener> out;
  TRY(add_listeners<schema::NetworkForward>(records, network_tables().forwards, id, member, parse_forward, out));
  TRY(add_listeners<schema::NetworkLoadBalancer>(records, network_tables().load_balancers, id, member,
                                                 parse_load_balancer, out));
  resolve_targets(records, id, member, out);
  for (auto& listener : out) {
    if (!listener.check) continue;
    auto health = backend_health(records, member, id, listener.address);
    for (auto& entry : listener.ports)
      for (auto& target : entry.targets) target.offline |= get(health, entry.health_key(target)) == "offline";
  }
  return out;
}

bool uses_acls(const snapshot& records, const managed_network& network) {
  if (is_ovn(network)) return false;
  return has_acl_keys(network.config) ||
         !keys_of(records, table::network_status, status_key(network.id(), status_kind::port)).empty();
}

outcome<network_setup> read_setup(const snapshot& records, const network_driver& driver, managed_network network) {
  network_setup out{std::move(network)};
  if (is_ovn(out.network)) out.acls = TRY(read_ovn_setup(records, out.network)).acls;
  if (!driver.traits().has_rules) return out;
  auto id = out.network.id();
  out.acls.policy = policy_of(out.network.config);
  out.acls.inside = addresses_of(driver.subnets(out.network), true);
  out.acls.host = addresses_of(driver.gateways(out.network), false);
  each_own_status(records, id, status_kind::port,
                  [&](auto& key, auto bytes) { add_acl_port(records, out, key, bytes, true); });
  if (is_fan(out.network.config))
    for (auto& member : all_members(records))
      member.id == own_member(records) ? void(out.address = host_of(member.address))
                                       : add_fan_peer(records, out, member);
  if (auto fan = plan_fan(out)) {
    std::vector<cidr> relays;
    for (const auto& peer : fan->peers) relays.push_back(peer.relay());
    out.acls.relays = addresses_of(relays, false);
  }
  TRY(read_acls(records, id.project, out.acls));
  out.listeners = TRY(own_listeners(records, id));
  if (out.acls.filters() && is_fan(out.network.config))
    for (const auto& peer : out.peers)
      std::ranges::copy(TRY(listeners_on(records, id, peer.network.member)), std::back_inserter(out.peer_listeners));
  return out;
}

} // namespace troupe
