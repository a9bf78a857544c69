#include "gateway/views/ovn_view.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/events/event_history.hpp"
#include "actors/messaging/command.hpp"
#include "actors/networks/ovn_setup_reader.hpp"
#include "actors/ovn/ovn_endpoints.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

southbound_lookup southbound_of(const services& with) {
  return [&with](const std::string& remote) { return southbound_endpoint(with.db.read(), remote); };
}

message<schema::NetworkLease> ovn_lease(const std::string& hostname, const std::string& hwaddr, const cidr& address,
                                        const char* type, const std::string& location) {
  return message<schema::NetworkLease>::make([&](schema::NetworkLease::Builder to) {
    to.setHostname(hostname);
    to.setHwaddr(hwaddr);
    to.setAddress(ip_text(address));
    to.setType(type);
    to.setLocation(location);
  });
}

finding denial_finding(schema::Event::Reader event, config_map& hit) {
  auto rule = hit.contains("rule")
                  ? hit["direction"] + " rule " + std::to_string(parse_number<int>(hit["rule"]).value_or(0) + 1) +
                        " of ACL " + text(event.getEntity())
                  : "The default " + hit["direction"] + " action";
  rule.front() = static_cast<char>(std::toupper(rule.front()));
  auto port = hit.contains("dst_port") ? ' ' + hit["dst_port"] : std::string{};
  return {"firewall", finding::warning,
          rule + (hit["action"] == "drop" ? " has dropped " : " has rejected ") + hit["proto"] + port + " from " +
              hit["src"] + " to " + hit["dst"]};
}

} // namespace

outcome<message<schema::NetworkState>> ovn_state(const services& with, const managed_network& network) {
  auto families = ovn_families(network);
  ovn_names names{ovn_owner(with.db.read()), network.id()};
  auto chassis = uplink_name(network).empty() ? std::string{} : TRY(active_gateway(names, southbound_of(with)));
  return message<schema::NetworkState>::make([&](schema::NetworkState::Builder out) {
    out.setHwaddr(inner_hwaddr(network));
    out.setMtu(parse_number<int>(get(network.config, "bridge.mtu")).value_or(0));
    out.setState("up");
    out.setType("broadcast");
    out.initCounters();
    out.initOvn().setChassis(chassis);
    auto addresses = out.initAddresses(count(families));
    for (unsigned i = 0; i < addresses.size(); ++i) {
      addresses[i].setFamily(families[i].family == AF_INET ? "inet" : "inet6");
      addresses[i].setAddress(ip_text(families[i].gateway));
      addresses[i].setNetmask(std::to_string(families[i].gateway.prefix));
      addresses[i].setScope("link");
    }
  });
}

std::vector<message<schema::NetworkLease>> ovn_leases(const snapshot& records, const managed_network& network,
                                                      const principal& who) {
  std::vector<message<schema::NetworkLease>> out;
  for (auto& it : ovn_families(network)) out.push_back(ovn_lease(network.name + ".gw", {}, it.gateway, "gateway", {}));
  member_lookup members{records};
  for (auto& [nic, port] : ports_of(records, network.id())) {
    auto instance = network_id::of_key(nic);
    auto record = records.get(table::instances, instance.key());
    if (!record || !who.may("can_view", {"instance", instance.project, instance.name})) continue;
    for (auto& address : port.addresses)
      out.push_back(ovn_lease(instance.name, port.hwaddr, address, port.is_static(address) ? "static" : "dynamic",
                              members.name_at(location_in(table::instances, *record))));
  }
  return out;
}

std::vector<message<schema::NetworkLease>> router_leases(const snapshot& records, const managed_network& uplink,
                                                         const principal& who) {
  std::vector<message<schema::NetworkLease>> out;
  for (auto& network : ovn_networks_in(records)) {
    if (uplink_name(network) != uplink.name || !who.may("can_view", {"network", network.project, network.name}))
      continue;
    for (auto& it : ovn_families(network))
      if (it.outer_address)
        out.push_back(ovn_lease(network.project + '-' + network.name + ".uplink", {}, *it.outer_address, "uplink",
                                own_name(records, "none")));
  }
  return out;
}

outcome<ovn_diagnosis> ovn_diagnosis_of(const services& with, const managed_network& network) {
  auto records = with.db.read();
  ovn_diagnosis out{TRY(read_ovn_setup(records, network)), TRY(northbound_endpoint(records)), southbound_of(with),
                    server_text(records, "network.ovn.integration_bridge")};
  if (auto uplink = find_network(records, {"default", uplink_name(network)})) out.uplink = *uplink;
  for (auto& member : all_members(records))
    if (!member.is_witness && member.id != own_member(records))
      out.other_chassis[member.name] = chassis_of(records, member.id).name;
  return out;
}

finding_list recent_denials(const services& with, const managed_network& network, const std::vector<cidr>& addresses) {
  constexpr size_t searched_max = 1000, shown_max = 5;
  constexpr int64_t recent_ns = 3600 * second_ns;
  auto hits = event_matcher::parse({.subjects = {"*.network-acl.*.hit", "*.network.*.acl-hit"}});
  if (!hits) return {};
  std::vector<std::string> entities{history_prefix("network", network.project, network.name)};
  for (auto keys = keys_of(with.db.read(), network_tables().acls, network.project + '/'); auto& key : keys)
    entities.push_back(history_prefix("network-acl", network.project, network_id::of_key(key).name));
  std::map<std::string, std::pair<int64_t, finding>> found; // by message
  for (auto& entity : entities) {
    history_search search{{.wanted = *hits, .entity = entity, .count_max = searched_max}};
    while (search.go_on(with.db.read())) continue;
    for (auto& one : search.found())
      one.read([&](schema::Event::Reader event) {
        auto hit = to_map(event.getContext());
        auto is_own = [&](const cidr& it) {
          return ip_text(it) == hit[hit["direction"] == "egress" ? "src" : "dst"] || ip_text(it) == hit["src"];
        };
        if (hit["network"] != network.name || hit["action"] == "allow" || event.getTime() < now_ns() - recent_ns ||
            std::ranges::none_of(addresses, is_own))
          return;
        auto it = denial_finding(event, hit);
        found.insert_or_assign(it.message, std::pair{event.getTime(), it});
      });
  }
  std::multimap<int64_t, finding, std::greater<>> newest;
  for (auto& [message, entry] : found) newest.insert(entry);
  finding_list out;
  for (auto at = newest.begin(); at != newest.end() && out.size() < shown_max; ++at) out.push_back(at->second);
  return out;
}

} // namespace troupe
