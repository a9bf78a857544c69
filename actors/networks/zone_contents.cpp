#include "actors/networks/zone_contents.hpp"

#include "actors/networks/network_hosts.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/network_status.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/web/public_address.hpp"
#include "net/bridge/fan.hpp"
#include "net/names.hpp"
#include "net/socket_address.hpp"
#include "net/zones/zone.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {
namespace {

struct zone_draft {
  std::string project;
  config_map config;
  std::set<std::string> lines = {};
};
using zone_drafts = std::map<std::string, zone_draft>; // by name

// An address of an instance whose zones are in `project`, or of the network itself if that is empty.
void add_zone_address(zone_drafts& zones, const managed_network& network, const std::string& project,
                      const std::string& name, const cidr& address) {
  std::string family = address.family == AF_INET ? "ipv4" : "ipv6";
  auto wants = [&](const zone_draft& zone) {
    return !is_true(get(network.config, family + ".nat")) ||
           is_true(value_or_default(zone_keys(), zone.config, "network.nat"));
  };
  auto reverse = zones.find(lower(get(network.config, "dns.zone.reverse." + family)));
  for (auto& forward : zones_of_network(network.config, "dns.zone.forward")) {
    auto zone = zones.find(forward);
    if (zone == zones.end() || (!project.empty() && zone->second.project != project)) continue;
    if (wants(zone->second)) zone->second.lines.insert(address_line(forward, name, address));
    if (reverse != zones.end() && wants(reverse->second))
      reverse->second.lines.insert(pointer_line(reverse->first, address, name + '.' + forward));
  }
}

void add_ovn_names(const snapshot& records, zone_drafts& zones, const managed_network& network) {
  for (auto& [nic, port] : ports_of(records, network.id())) {
    auto [project, name] = network_id::of_key(nic);
    auto home = home_of(records, project, feature::zones);
    auto label = home != "default" ? name : settled_name(records, instance_key(project, name), dns_name(project, name));
    for (auto& address : port.addresses) add_zone_address(zones, network, home, label, address);
  }
}

// A project with zones of its own sees only its own routers.
void add_router_names(const snapshot& records, zone_drafts& zones, const managed_network& uplink) {
  for (auto& network : networks_with_uplink(records, uplink.name))
    for (auto& it : ovn_families(network))
      if (auto label = network.project + '-' + network.name + ".uplink"; it.outer_address && is_domain(label))
        add_zone_address(zones, uplink, home_of(records, network.project, feature::zones), label, *it.outer_address);
}

void add_network_names(const snapshot& records, zone_drafts& zones, const managed_network& network) {
  auto* driver = find_network_driver(network.type);
  if (!driver || zones_of_network(network.config).empty()) return;
  if (!is_fan(network.config)) // each member of a fan has its own gateway
    for (auto& gateway : driver->gateways(network)) add_zone_address(zones, network, {}, network.name + ".gw", gateway);
  if (is_ovn(network)) return add_ovn_names(records, zones, network);
  add_router_names(records, zones, network);
  auto add = [&](auto&, std::string_view bytes) {
    message<schema::NetworkName>::from_bytes(bytes).read([&](schema::NetworkName::Reader name) {
      auto home = home_of(records, view(name.getProject()), feature::zones);
      // Projects that share a zone are told apart as in the network's own domain.
      auto label = text(home != "default" ? name.getInstance() : name.getHostname());
      for (auto each : name.getAddresses())
        if (auto address = parse_ip(view(each))) add_zone_address(zones, network, home, label, *address);
    });
  };
  if (!is_clustered(records)) each_own_status(records, network.id(), status_kind::name, add);
  for (auto& member : all_members(records))
    each_reported_status(records, member.id, network.id(), status_kind::name, add);
}

// A name with a CNAME can have no other records, or secondary servers refuse the zone.
void hide_behind_aliases(std::set<std::string>& lines) {
  std::map<std::string, std::string> aliases; // by owner
  auto owner_of_line = [](const std::string& line) { return line.substr(0, line.find(' ')); };
  for (auto& line : lines)
    if (auto words = split(line, ' '); words.size() > 3 && words[3] == "CNAME")
      aliases.emplace(owner_of_line(line), line);
  std::erase_if(lines, [&](auto& line) {
    auto alias = aliases.find(owner_of_line(line));
    return alias != aliases.end() && alias->second != line;
  });
}

zone_drafts draft_zones(const snapshot& records) {
  zone_drafts out;
  for (auto& key : keys_of(records, network_tables().zones)) {
    auto [project, name] = network_id::of_key(key);
    auto config = load<schema::NetworkZone>(records, network_tables().zones, key)->read([](auto it) {
      return to_map(it.getConfig());
    });
    for (const auto& peer : peers_without_notify(project_config(records, project), config))
      config["peers." + peer + ".port"] = "0";
    auto& zone = out[name] = {project, std::move(config)};
    records.scan(network_tables().zone_records, key + '/', [&, &in = name](std::string_view, std::string_view bytes) {
      auto lines = message<schema::NetworkZoneRecord>::from_bytes(bytes).read(
          [&](auto it) { return custom_record_lines(in, it); });
      zone.lines.insert(lines.value_or(""));
      return true;
    });
  }
  records.scan(table::networks, "", [&](std::string_view, std::string_view bytes) {
    message<schema::NetworkSpec>::from_bytes(bytes).read(
        [&](auto spec) { add_network_names(records, out, to_network(records, spec)); });
    return true;
  });
  return out;
}

} // namespace

std::vector<std::string> zones_of_network(const config_map& config, std::string_view key) {
  std::vector<std::string> out;
  for (std::string_view each : {"dns.zone.forward", "dns.zone.reverse.ipv4", "dns.zone.reverse.ipv6"})
    if (key.empty() || key == each) std::ranges::copy(words_of(lower(get(config, each))), std::back_inserter(out));
  return out;
}

std::vector<std::string> peers_without_notify(const config_map& project, const config_map& zone) {
  std::vector<std::string> out;
  if (!is_true(get(project, "restricted"))) return out;
  auto allowed = address_list_of(words_of(get(project, "restricted.networks.zones.peers")));
  for (const auto& [peer, keys] : named_sections(zone, "peers."))
    if (auto address = parse_ip(get(keys, "address"));
        address && !contains(allowed, *address) && !is_public_address(ip_socket_address{*address, 0}.raw()))
      out.push_back(peer);
  return out;
}

outcome<std::string> custom_record_lines(std::string_view zone, schema::NetworkZoneRecord::Reader record) {
  std::string out;
  for (unsigned i = 0; i < record.getEntries().size(); ++i) {
    auto entry = record.getEntries()[i];
    auto line =
        record_line(zone, view(record.getName()), entry.getTtl(), view(entry.getType()), view(entry.getValue()));
    if (!line) return fail(fault::invalid, "Invalid entry " + std::to_string(i + 1) + ": " + line.error().message);
    out += *line;
  }
  return out;
}

// A serial is at least the time, so that it also rises after a zone was deleted and created again.
zone_contents read_zone_contents(const snapshot& records) {
  zone_contents out;
  auto stale = keys_of(records, table::counters, zone_serial_prefix);
  for (auto& [name, zone] : draft_zones(records)) {
    hide_behind_aliases(zone.lines);
    auto key = std::string{zone_serial_prefix} + name, lines = joined(zone.lines, "");
    std::erase(stale, key);
    auto hash = sha256_hex(std::string{get(zone.config, "dns.nameservers")} + '\n' + lines);
    auto stored = records.get(table::counters, key).value_or("");
    auto serial = parse_number<uint32_t>(stored.substr(0, stored.find(' '))).value_or(0);
    out.text += zone_text(name, zone.config, serial, lines);
    if (stored.ends_with(hash)) continue;
    out.serials.conditions.push_back(unchanged(records, table::counters, key));
    out.serials.writes.push_back(
        {table::counters, key,
         std::to_string(std::max(serial + 1, static_cast<uint32_t>(now_seconds()))) + ' ' + hash});
  }
  for (auto& key : stale) out.serials.writes.push_back(erase(table::counters, key));
  return out;
}

} // namespace troupe
