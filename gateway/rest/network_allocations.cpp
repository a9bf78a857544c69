#include "actors/config/instance_nics.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/resources/resource_id.hpp"
#include "gateway/rest/all_projects.hpp"
#include "gateway/rest/overviews.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/network_view.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using network_record = message<schema::NetworkSpec>;

/// URLs of instances that the caller may see, by the MAC addresses of their cards; `project` empty: of all.
std::map<std::string, std::string> owners_of_cards(const rest_request& from, const snapshot& records,
                                                   const std::string& project) {
  std::map<std::string, std::string> out;
  records.scan(table::instances, project.empty() ? "" : project + "/",
               [&](std::string_view key, std::string_view bytes) {
                 auto thing = split_key(key);
                 if (!from.head->who.may("can_view", {"instance", thing.project, thing.name})) return true;
                 message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
                   for (auto& nic : nics_of(expand(records, spec)))
                     out.emplace(lower(nic.hwaddr), url_of_in("instances", thing.project, thing.name));
                 });
                 return true;
               });
  return out;
}

struct allocation {
  std::string address, used_by, type, hwaddr;
};

void write_allocation(std::string& out, const allocation& one, const std::string& network, const config_map& config) {
  bool six = one.address.find(':') != std::string::npos;
  out += dump_json(nlohmann::json{{"addresses", one.address},
                                  {"used_by", shown_url(one.used_by)},
                                  {"type", one.type},
                                  {"hwaddr", one.hwaddr},
                                  {"network", one.type == "uplink" ? std::string{get(config, "network")} : network},
                                  {"nat", !one.type.starts_with("network-") && one.type != "uplink" &&
                                              is_true(get(config, six ? "ipv6.nat" : "ipv4.nat"))}});
}

/// The network's own addresses, and those of its instances.
outcome<std::vector<allocation>> allocations_of(const rest_request& from, const network_record& network,
                                                const std::string& url, const config_map& config,
                                                const std::map<std::string, std::string>& owners) {
  std::vector<allocation> out;
  for (auto key : {"ipv4.address", "ipv6.address"})
    if (auto own = std::string{get(config, key)}; own.find('/') != own.npos) out.push_back({own, url, "network", ""});
  for (auto key : {"volatile.network.ipv4.address", "volatile.network.ipv6.address"})
    if (auto outer = parse_ip(get(config, key))) out.push_back({cidr_text(*outer), url, "uplink", ""});
  auto leases = leases_of(from.with(), network, from.head->who);
  if (!leases) return tl::unexpected{leases.error()};
  for (auto& lease : *leases)
    lease.read([&](schema::NetworkLease::Reader l) {
      auto owner = owners.find(lower(text(l.getHwaddr())));
      if (l.getHwaddr().size() == 0 || owner == owners.end()) return;
      auto address = text(l.getAddress());
      out.push_back({address + (address.find(':') == address.npos ? "/32" : "/128"), owner->second, "instance",
                     text(l.getHwaddr())});
    });
  return out;
}

void add_listen_addresses(const snapshot& records, const network_id& network, std::vector<allocation>& to) {
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    for (auto& key : keys_of(records, where, network.key() + '/')) {
      auto id = resource_id::of_key(*kind_in(where), key);
      to.push_back({cidr_text(parse_ip(id.names.back()).value_or(cidr{})), id.full_url(), id.kind->event_prefix(), ""});
    }
}

outcome<std::string> list_allocations(const rest_request& from) {
  auto records = from.with().db.read();
  bool all = is_true(from.http->parameter("all-projects"));
  auto owners = owners_of_cards(from, records, all ? std::string{} : from.project);
  auto home = home_of(records, from.project, feature::networks);
  json_list list;
  outcome<void> good;
  records.scan(table::networks, all ? "" : home + "/", [&](std::string_view key, std::string_view bytes) {
    auto thing = split_key(key);
    bool is_visible = all ? sees_network_at_home(records, from.head->who, thing.project, thing.name)
                          : from.sees("network", thing.name) && shows_network(records, from.project, thing.name);
    if (!is_visible) return true;
    auto network = network_record::from_bytes(bytes);
    auto config = network.read([](schema::NetworkSpec::Reader n) { return to_map(n.getConfig()); });
    auto found = allocations_of(from, network, url_of_in("networks", thing.project, thing.name), config, owners);
    if (!found) good = tl::unexpected{found.error()};
    if (found) add_listen_addresses(records, network_id::of_key(key), *found);
    if (found)
      for (auto& one : *found) write_allocation(list.next(), one, thing.name, config);
    return good.has_value();
  });
  if (!good) return tl::unexpected{good.error()};
  return std::move(list).take();
}

} // namespace

void get_network_allocations(const rest_request& from) {
  reply_from_blocking_thread(from, [from] { return list_allocations(from); });
}

} // namespace troupe
