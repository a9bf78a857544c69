#include "actors/networks/dependent_kinds.hpp"

#include "actors/networks/networks.hpp"
#include "actors/networks/ovn_steps.hpp"
#include "actors/networks/ovn_validation.hpp"
#include "actors/projects/firewall_share.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/json.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

// A backend that no port uses yet is checked when one does.
outcome<void> check_targets(const address_listener& listener, const network_driver& driver,
                            const managed_network& network) {
  std::vector<cidr> targets;
  for (const auto& target : listener.targets())
    if (target.instance.empty()) targets.push_back(target.address);
  auto subnets = driver.subnets(network), gateways = driver.gateways(network);
  auto refuse = [&](const cidr& target, const char* why) {
    return fail(fault::invalid, "The target " + ip_text(target) + " of listen address " + ip_text(listener.address) +
                                    why + network.name);
  };
  for (auto& target : targets) {
    if (std::ranges::none_of(subnets, [&](auto& subnet) { return contains(subnet, target); }))
      return refuse(target, " is outside of the subnets of network ");
    if (std::ranges::count(gateways, target.bytes, &cidr::bytes) > 0)
      return refuse(target, is_ovn(network) ? " is the router's address on network "
                                            : " is the host's own address on network ");
  }
  return {};
}

// What an earlier release has stored stays valid.
outcome<void> check_new_targets(const snapshot& now, const address_listener& listener, const network_driver& driver,
                                const managed_network& network) {
  auto known = target_addresses(now, network.id());
  auto gateways = driver.gateways(network);
  for (const auto& target : listener.targets()) {
    for (const auto& subnet : gateways)
      if (subnet.family == AF_INET && subnet.prefix < 31 && range_of(subnet).last == target.address &&
          !known.contains(ip_text(target.address)))
        return fail(fault::invalid,
                    "The target " + ip_text(target.address) + " is the broadcast address of network " + network.name);
    auto project = target.instance.substr(0, target.instance.find('/'));
    if (project != target.instance &&
        (!now.get(table::projects, project) || home_of(now, project, feature::networks) != network.project))
      return fail(fault::invalid,
                  "The target " + target.instance + " names no project that uses network " + network.name);
  }
  return {};
}

outcome<void> check_listen_address(const snapshot& records, driver_lookup drivers, const record_key& own,
                                   const cidr& address) {
  for (auto& network : all_networks(records))
    if (auto* driver = drivers(network.type); driver && !is_ovn(network))
      for (auto& gateway : driver->gateways(network))
        if (contains(gateway, address) && gateway.bytes != address.bytes)
          return fail(fault::invalid, "The listen address is in the subnet of network " + network.name);
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    for (auto& key : keys_of(records, where))
      if (key.ends_with('/' + ip_text(address)) && record_key{where, key} != own &&
          !ovn_network(records, network_id::of_key(key)))
        return fail(fault::already_exists, "The listen address is in use by a " + kind_in(where)->noun());
  for (auto& network : ovn_networks_in(records))
    for (auto& claim : claims_of(records, network))
      if (contains(claim.addresses, address))
        return fail(fault::already_exists, "The listen address is in use by an OVN network");
  return {};
}

outcome<batch> admit_listener(const snapshot& now, driver_lookup drivers, const record_key& own,
                              const address_listener& listener) {
  auto network = TRY(find_network(now, network_id::of_key(own.second)));
  auto* driver = drivers(network.type);
  if (!driver || !driver->traits().supports_acls_and_listeners())
    return fail(fault::unsupported, "Networks of type \"" + network.type + "\" have no forwards and load balancers");
  auto out = in_turn_with_networks(now);
  if (is_ovn(network)) {
    TRY(check_ovn_listener(now, network, own, listener));
    raise_ovn_revision(out, now, network.id()); // a NIC must not get the address meanwhile
  } else if (!now.get(own.first, own.second)) {
    TRY(check_listen_address(now, drivers, own, listener.address));
  }
  TRY(check_targets(listener, *driver, network));
  TRY(check_new_targets(now, listener, *driver, network));
  return out;
}

std::string listener_location(const resource_view& view) {
  auto member = view.spec.get("member").as<uint32_t>();
  if (member == 0) return {};
  return is_clustered(view.records) ? shown_location(view.records, location_of_member(member)) : "none";
}

outcome<void> check_listen_name(const resource_change& change) {
  return parse_ip(change.new_name()) ? outcome<void>{}
                                     : fail(fault::invalid, "The listen address must be an IP address");
}

outcome<void> set_listener_member(resource_change& change) {
  if (change.creates() && !ovn_network(change.records, network_id::of_key(change.id.key())))
    change.after.set("member", own_number(change.records));
  return {};
}

// On an OVN network, 0.0.0.0 and :: ask for any free address of the uplink.
outcome<std::string> choose_listen_address(const snapshot& records, const resource_id& id) {
  auto address = parse_ip(id.names.back());
  auto network = ovn_network(records, network_id::of_key(id.key()));
  if (!network || !address || address->bytes != cidr{}.bytes) return id.names.back();
  return free_listen_address(records, *network, address->family).map(ip_text);
}

outcome<void> apply_listener_change(resource_change& change) {
  if (!change.is(change_verb::REMOVE)) {
    auto place = change.id.place();
    auto listener = TRY(parse_listener(place.first, change.stored()));
    change.plan.admit = [drivers = change.with.network_drivers, place, listener](const snapshot& now) {
      return admit_listener(now, drivers, place, listener);
    };
    TRY(keep_firewall_share(change));
  }
  return apply_dependent(change);
}

void show_listener(const resource_view& view, std::string& json) {
  write_json_name(json, "location");
  write_json_string(json, listener_location(view));
}

void show_listener_on_bus(const resource_view& view, capnp::DynamicStruct::Builder to) {
  to.set("location", capnp::Text::Reader{listener_location(view)});
}

} // namespace

outcome<void> apply_dependent(resource_change& change) {
  change.plan.after.push_back(refresh_step(change.new_id.place()));
  add_ovn_steps(change.plan, ovn_dependents(change.records, change.new_id.place()));
  return {};
}

outcome<void> check_listeners_fit(const snapshot& records, const network_driver& driver,
                                  const managed_network& network) {
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    for (auto& key : keys_of(records, where, network.id().key() + '/'))
      TRY(check_targets(TRY(parse_listener(where, *records.get(where, key))), driver, network));
  return {};
}

resource_hooks listener_hooks(resource_hooks hooks) {
  hooks.validate_name = check_listen_name;
  hooks.choose_name = choose_listen_address;
  hooks.validate = set_listener_member;
  hooks.apply = apply_listener_change;
  hooks.shows_used_by = false;
  hooks.show = show_listener;
  hooks.show_on_bus = show_listener_on_bus;
  hooks.on_all_members = true;
  hooks.blocks = true;
  return hooks;
}

outcome<void> check_user_config(const resource_change& change) {
  return check_config({.owner = change.id.kind->noun()},
                      to_map(change.after.asReader().get("config").as<capnp::List<schema::KeyValue>>()));
}

} // namespace troupe
