#include "actors/networks/ovn_validation.hpp"

#include "actors/projects/ovn_nics.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/try.hpp"
#include "net/eui64.hpp"
#include "net/links.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t ovn_listen_ports_max = 4096, ovn_health_checks_max = 256; // each is a flow, or a probe

std::string outer_address_key(int family) { return "volatile.network." + family_word(family) + ".address"; }

std::vector<std::string> allowed_uplinks(const snapshot& records, const std::string& project) {
  auto config = project_config(records, project);
  auto granted = words_of(get(config, "restricted.networks.uplinks"));
  std::vector<std::string> out;
  for (auto& key : keys_of(records, table::networks, "default/")) {
    auto network = *shared_network(records, network_id::of_key(key));
    bool may_use = !is_true(get(config, "restricted")) || std::ranges::count(granted, network.name) > 0;
    if (may_use && (network.type == "bridge" || network.type == "physical")) out.push_back(network.name);
  }
  return out;
}

outcome<void> check_uplink_allowed(const snapshot& records, const managed_network& wanted) {
  auto name = uplink_name(wanted);
  if (name.empty() || std::ranges::count(allowed_uplinks(records, wanted.project), name) > 0) return {};
  TRY(check_granted(project_config(records, wanted.project), wanted, {}));
  return fail(fault::invalid, "The uplink \"" + name + "\" must be a bridge or a physical network in project default");
}

outcome<std::string> only_uplink(const snapshot& records, const std::string& project) {
  auto allowed = allowed_uplinks(records, project);
  if (allowed.size() == 1) return allowed.front();
  return fail(fault::invalid, "\"network\" must name the uplink, or be none. Project \"" + project + "\" can use " +
                                  (allowed.empty() ? "no uplink" : joined(allowed, ", ")));
}

outcome<std::string> fitting_mtu() {
  constexpr int usual_mtu = 1500;
  auto found = ovsdb_select(vswitch_endpoint(), {{vswitch::root}});
  if (!found)
    return fail(fault::unavailable,
                "OVN networks need Open vSwitch, which cannot be reached at " + found.error().message);
  auto& rows = found->front();
  auto addresses = cidrs_of(words_of(rows.empty() ? "" : rows.begin()->second.at("external_ids", "ovn-encap-ip")));
  for (auto& link : addresses.empty() ? std::vector<link_facts>{} : TRY(list_links()))
    for (auto& address : link.addresses)
      if (parse_ip(address.address) == addresses.front())
        return std::to_string(std::min(usual_mtu, link.mtu - tunnel_overhead(addresses.front())));
  return fail(fault::invalid,
              "No interface has the address external_ids:ovn-encap-ip of Open vSwitch, so \"bridge.mtu\" must be set");
}

// A client that sends the config back must neither lose an address nor carry it to another uplink.
outcome<void> keep_outer_address(const snapshot& records, const principal& who, managed_network& wanted,
                                 const managed_network* before, int family) {
  auto key = outer_address_key(family);
  auto had = before ? std::string{get(before->config, key)} : "", given = std::string{get(wanted.config, key)};
  auto uplink = uplink_of(records, wanted);
  wanted.config.erase(key);
  if (!uplink || !parse_cidr(get(wanted.config, family_word(family) + ".address"))) return {};
  if (given.empty() || given == had) {
    if (!had.empty() && uplink_name(*before) == uplink->name) wanted.config[key] = had;
    return {};
  }
  if (uplink_family_of(*uplink, family).router_ranges.empty() && !who.may("admin", the_server()))
    return fail(fault::forbidden, "Only an administrator can choose \"" + key + "\" on an uplink without ranges");
  wanted.config[key] = given;
  return {};
}

outcome<void> allocate_outer_address(managed_network& wanted, const managed_network& uplink, const ovn_family& of,
                                     const uplink_claims& others) {
  auto offered = uplink_family_of(uplink, of.family);
  if (of.outer_address || !offered.gateway) return {};
  auto key = '"' + family_word(of.family) + ".ovn.ranges\"";
  std::set<std::array<uint8_t, 16>> taken;
  for (auto& claim : others)
    if (claim.addresses.family == of.family) taken.insert(claim.addresses.bytes);
  auto address =
      first_free_address(offered.router_ranges, taken.size() + 1, [&](auto& it) { return taken.contains(it.bytes); });
  if (offered.router_ranges.empty()) {
    if (of.family == AF_INET || offered.gateway->prefix > 64)
      return fail(fault::invalid, "Uplink " + uplink.name + " needs " + key);
    address = eui64_address(*offered.gateway, outer_hwaddr(wanted));
  }
  if (!address) return fail(fault::in_use, "Uplink " + uplink.name + " has no free address in " + key);
  wanted.config[outer_address_key(of.family)] = ip_text(*address);
  return {};
}

outcome<void> check_subnets_beside(const snapshot& now, const managed_network& wanted,
                                   const std::optional<managed_network>& uplink) {
  for (auto& it : ovn_families(wanted))
    if (auto gateway = uplink ? uplink_family_of(*uplink, it.family).gateway : std::nullopt;
        gateway && it.nat && overlap(*gateway, it.gateway))
      return fail(fault::invalid,
                  '"' + family_word(it.family) + ".address\" overlaps with the subnet of uplink " + uplink->name);
  for (auto& peer : peered_networks(now, wanted.id())) {
    TRY(check_peer_subnets(now, wanted, peer));
    TRY(check_peer_subnets(now, peer, wanted));
  }
  return {};
}

outcome<void> check_listener_size(const address_listener& listener) {
  size_t ports = 0, checks = 0;
  for (auto& entry : listener.ports) {
    ports += count_ports(entry.ports);
    checks += count_ports(entry.ports) * entry.targets.size();
  }
  if (ports > ovn_listen_ports_max)
    return fail(fault::too_large, "On an OVN network, a listen address can have at most " +
                                      std::to_string(ovn_listen_ports_max) +
                                      " ports; a forward's \"target_address\" takes all ports");
  if (listener.check && checks > ovn_health_checks_max)
    return fail(fault::too_large, "On an OVN network, a load balancer can check at most " +
                                      std::to_string(ovn_health_checks_max) + " pairs of port and backend");
  return {};
}

} // namespace

outcome<void> complete_ovn_network(const snapshot& records, const principal& who, managed_network& wanted,
                                   const managed_network* before) {
  auto& config = wanted.config;
  if (get(config, "network").empty())
    config["network"] =
        before ? std::string{get(before->config, "network")} : TRY(only_uplink(records, wanted.project));
  if (!before || uplink_name(*before) != uplink_name(wanted)) {
    TRY(check_uplink_allowed(records, wanted));
    if (auto here = find_network(records, {"default", uplink_name(wanted)})) TRY(check_uplink_parent(*here));
  }
  for (int family : ip_families) TRY(keep_outer_address(records, who, wanted, before, family));
  if (get(config, "bridge.mtu").empty()) config["bridge.mtu"] = TRY(fitting_mtu());
  return {};
}

outcome<config_map> admit_ovn_network(const snapshot& now, managed_network wanted) {
  auto before = ovn_network(now, wanted.id());
  auto uplink = uplink_of(now, wanted);
  bool keeps_uplink = before && uplink_name(*before) == uplink_name(wanted);
  if (!keeps_uplink) TRY(check_uplink_allowed(now, wanted));
  TRY(check_subnets_beside(now, wanted, uplink));
  auto others = uplink ? claims_on(now, *uplink, wanted.id()) : uplink_claims{};
  if (uplink)
    for (auto& family : ovn_families(wanted)) TRY(allocate_outer_address(wanted, *uplink, family, others));
  auto had = keeps_uplink ? claims_of(now, *before) : uplink_claims{};
  uplink_claims added;
  for (auto& claim : claims_of(now, wanted)) (std::ranges::count(had, claim) > 0 ? others : added).push_back(claim);
  TRY(check_claims(now, wanted, added, std::move(others)));
  return wanted.config;
}

outcome<void> check_uplink_users(const snapshot& now, const managed_network& wanted) {
  auto before = wanted.project == "default" ? shared_network(now, wanted.id()) : std::nullopt;
  for (auto& network : before ? networks_with_uplink(now, wanted.name) : std::vector<managed_network>{})
    for (auto& claim : claims_of(now, network))
      if (auto offered = check_offered(wanted, claim); !offered && check_offered(*before, claim))
        return fail(fault::in_use,
                    "OVN network " + network.id().key() + " would lose an address: " + offered.error().message);
  return {};
}

outcome<void> check_ovn_listener(const snapshot& now, const managed_network& network, const record_key& own,
                                 const address_listener& listener) {
  TRY(check_listener_size(listener));
  auto families = ovn_families(network);
  auto family = std::ranges::find(families, listener.address.family, &ovn_family::family);
  if (family == families.end())
    return fail(fault::invalid,
                "Network " + network.name + " has no \"" + family_word(listener.address.family) + ".address\"");
  auto ports = ports_of(now, network.id());
  auto is_of_nic = [&](const cidr& address) {
    return std::ranges::any_of(ports,
                               [&](auto& port) { return std::ranges::count(port.second.addresses, address) > 0; });
  };
  if (listener.check && is_of_nic(family->probe_address()))
    return fail(fault::in_use, "Health checks are sent from " + ip_text(family->probe_address()) + ", which a NIC has");
  if (now.get(own.first, own.second)) return {};
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    if (now.get(where, own.second))
      return fail(fault::already_exists, "The listen address is in use on network " + network.name);
  if (!contains(family->gateway, listener.address))
    return check_new_claims(now, network, {{uplink_claim::listener, listener.address, network.id()}});
  if (family->has_host(listener.address) && listener.address != family->probe_address() && !is_of_nic(listener.address))
    return {};
  return fail(fault::in_use, "The listen address is reserved, or a NIC of network " + network.name + " has it");
}

outcome<void> check_peer_subnets(const snapshot& now, const managed_network& network, const managed_network& peer) {
  auto others = peered_networks(now, network.id());
  others.push_back(network);
  for (auto& other : others)
    for (auto& theirs : other.id() == peer.id() ? std::vector<ovn_family>{} : ovn_families(other))
      for (auto& it : ovn_families(peer))
        if (overlap(it.gateway, theirs.gateway))
          return fail(fault::invalid, "The subnet " + cidr_text(it.subnet()) + " of network " + peer.name +
                                          " overlaps with that of network " + network.name + " or of one of its peers");
  return {};
}

} // namespace troupe
