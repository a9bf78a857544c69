#include "actors/ovn/port_planner.hpp"

#include "actors/networks/dependent_kinds.hpp"
#include "actors/projects/firewall_share.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "net/eui64.hpp"

namespace troupe {
namespace {

address_list dynamic_ranges(const managed_network& network, const ovn_family& of) {
  auto chosen = parse_ranges(get(network.config, family_word(of.family) + ".dhcp.ranges"), of.family);
  return chosen && !chosen->empty() ? merged(*chosen) : address_list{range_of(of.gateway)};
}

std::vector<cidr> all_routes(const ovn_port& port) {
  auto out = port.routes(false);
  std::ranges::copy(port.routes(true), std::back_inserter(out));
  return out;
}

} // namespace

port_planner::port_planner(const snapshot& records, managed_network network)
    : records_{records}, network_{std::move(network)}, families_{ovn_families(network_)},
      reserved_{reserved_addresses(records, network_)}, ports_{ports_of(records, network_.id())} {
  for (auto& [nic, port] : ports_)
    for (auto& address : port.addresses) holders_[{address.family, address.bytes}] = nic;
}

void port_planner::set(const std::string& nic, std::optional<ovn_port> port) {
  touched_.insert(nic);
  if (auto old = ports_.extract(nic))
    for (auto& address : old.mapped().addresses) holders_.erase({address.family, address.bytes});
  if (!port) return;
  for (auto& address : port->addresses) holders_[{address.family, address.bytes}] = nic;
  ports_.emplace(nic, std::move(*port));
}

std::string port_planner::holder_of(const cidr& address, const std::string& except) const {
  auto found = holders_.find({address.family, address.bytes});
  return found == holders_.end() || found->second == except ? std::string{} : found->second;
}

std::optional<cidr> port_planner::fixed_address(const ovn_port& port, const ovn_family& of) const {
  auto chosen = parse_ip(get(port.options, family_word(of.family) + ".address"));
  if (chosen && of.has_host(*chosen) && !(of.slaac && of.dhcp)) return chosen;
  return of.slaac && !port.hwaddr.empty() ? std::optional{eui64_address(of.gateway, port.hwaddr)} : std::nullopt;
}

// Without DHCP, the instances of the network's own project choose their addresses themselves.
outcome<std::optional<cidr>> port_planner::choose_address(const std::string& nic, const ovn_port& port,
                                                          const ovn_family& of,
                                                          const std::vector<cidr>& preferred) const {
  if (auto fixed = fixed_address(port, of); fixed || of.slaac) return fixed;
  if (!of.dhcp && network_id::of_key(nic).project == network_.project) return std::nullopt;
  auto ranges = dynamic_ranges(network_, of);
  auto is_taken = [&, probe = of.probe_address()](const cidr& address) {
    return !holder_of(address, nic).empty() || !of.has_host(address) || std::ranges::count(reserved_, address) > 0 ||
           (address == probe && of.gateway.prefix + 2 < of.gateway.width());
  };
  for (auto& address : preferred)
    if (contains(ranges, address) && !is_taken(address)) return address;
  constexpr size_t special_addresses = 5;
  if (auto free = first_free_address(ranges, holders_.size() + reserved_.size() + special_addresses, is_taken))
    return free;
  return fail(fault::in_use, "network " + network_.name + " has no free address in " + cidr_text(of.subnet()));
}

config_map port_planner::rivals_of(const std::string& nic, const ovn_port& port) const {
  config_map out;
  auto routes = all_routes(port);
  for (auto& [other, theirs] : ports_) {
    if (other == nic) continue;
    if (!port.hwaddr.empty() && theirs.hwaddr == port.hwaddr) out.emplace(other, "MAC address " + port.hwaddr);
    for (auto& route : routes.empty() ? routes : all_routes(theirs))
      if (std::ranges::count(routes, route) > 0) out.emplace(other, "route " + cidr_text(route));
  }
  for (auto& it : families_)
    if (auto address = fixed_address(port, it); address && !holder_of(*address, nic).empty())
      out.emplace(holder_of(*address, nic), "address " + ip_text(*address));
  return out;
}

outcome<void> port_planner::check_external_routes(const std::string& nic, const ovn_port& port,
                                                  const config_map& rivals) {
  auto id = network_.id();
  auto wanted = claims_of_port(id, nic, port);
  if (auto known = ports_.find(nic); known != ports_.end())
    for (auto& claim : claims_of_port(id, nic, known->second)) std::erase(wanted, claim);
  if (wanted.empty()) return {};
  auto uplink = uplink_of(records_, network_);
  auto others = uplink ? claims_on(records_, *uplink) : uplink_claims{};
  std::erase_if(others, [&](auto& claim) { return claim.network == id && claim.kind == uplink_claim::nic_route; });
  for (auto& [other, theirs] : ports_)
    if (!rivals.contains(other)) std::ranges::copy(claims_of_port(id, other, theirs), std::back_inserter(others));
  TRY(check_claims(records_, network_, wanted, std::move(others)));
  claims_on_uplink_ = true;
  return {};
}

// A copy with the MAC address of its original also gets the original's dynamic addresses.
outcome<void> port_planner::take(const std::string& nic, ovn_port port, bool displaces) {
  TRY(check_port_fits(network_, port, reserved_));
  if (auto acls = acl_names(port.options); !ports_.contains(nic) || acls != acl_names(ports_.at(nic).options))
    TRY(check_firewall_share(records_, network_.id(), acls));
  auto rivals = rivals_of(nic, port);
  auto preferred = std::exchange(port.addresses, {});
  for (auto& [other, what] : rivals) {
    auto& theirs = ports_.at(other);
    if (!displaces || theirs.active || network_id::of_key(other).project != network_id::of_key(nic).project)
      return fail(fault::in_use, what + " is in use on network " + network_.name + " by another instance");
    if (theirs.hwaddr == port.hwaddr)
      preferred.insert(preferred.begin(), theirs.addresses.begin(), theirs.addresses.end());
  }
  TRY(check_external_routes(nic, port, rivals));
  ovn_ports displaced;
  for (auto& [other, what] : rivals) {
    displaced.emplace(other, ports_.at(other));
    remove(other);
  }
  for (auto& it : families_) {
    auto address = choose_address(nic, port, it, preferred);
    if (address && *address) port.addresses.push_back(**address);
    if (address) continue;
    for (auto& [other, theirs] : displaced) set(other, theirs);
    return tl::unexpected{address.error()};
  }
  set(nic, std::move(port));
  return {};
}

outcome<void> port_planner::attach(const std::string& nic, ovn_port wanted, const ovn_port::place& place) {
  auto known = ports_.find(nic);
  auto before = known == ports_.end() ? ovn_port{} : known->second;
  wanted.addresses = before.addresses;
  wanted.active = true;
  if (before.active && other_owner(records_, instance_of_nic(nic)) == before.bound.member) {
    wanted.bound = before.bound;
    wanted.arriving = place;
  } else {
    wanted.bound = place;
    if (before.active && before.bound.member == place.member) wanted.arriving = before.arriving;
  }
  return take(nic, std::move(wanted), true);
}

void port_planner::detach(const std::string& nic, member_id member) {
  auto known = ports_.find(nic);
  if (known == ports_.end() || !known->second.place_on(member)) return;
  auto port = known->second;
  auto arriving = std::exchange(port.arriving, {});
  if (port.bound.member == member) {
    port.active = arriving.member != 0;
    if (port.active) port.bound = arriving;
  }
  set(nic, std::move(port));
}

void port_planner::reserve(const std::string& nic, ovn_port wanted) {
  if (auto known = ports_.find(nic); known != ports_.end()) {
    if (known->second.hwaddr == wanted.hwaddr && known->second.options == wanted.options) return;
    wanted.addresses = known->second.addresses;
    wanted.bound = known->second.bound;
  }
  if (!take(nic, std::move(wanted), false)) remove(nic);
}

void port_planner::refit() {
  for (auto [nic, port] : ovn_ports{ports_}) {
    auto preferred = std::exchange(port.addresses, {});
    for (auto& it : families_)
      if (auto address = choose_address(nic, port, it, preferred).value_or(std::nullopt);
          address && holder_of(*address, nic).empty())
        port.addresses.push_back(*address);
    if (port.addresses != preferred) set(nic, std::move(port));
  }
}

uint64_t port_planner::finish(batch& into, bool always) const {
  auto id = network_.id();
  auto writes_before = into.writes.size();
  for (auto& nic : touched_) {
    auto was = unchanged(records_, table::ovn, ovn_key("port", id, nic));
    auto port = ports_.find(nic);
    auto now = port == ports_.end() ? std::nullopt : std::optional{port->second.bytes()};
    if (now == was.value) continue;
    into.writes.push_back({table::ovn, was.key, std::move(now)});
    into.conditions.push_back(std::move(was));
  }
  if (into.writes.size() == writes_before && !always) return ovn_revision(records_, id);
  if (claims_on_uplink_) {
    auto turn = in_turn_with_networks(records_);
    into.conditions.push_back(turn.conditions.front());
    into.writes.push_back(turn.writes.front());
  }
  into.conditions.push_back(unchanged(records_, table::networks, id.key()));
  return raise_ovn_revision(into, records_, id);
}

} // namespace troupe
