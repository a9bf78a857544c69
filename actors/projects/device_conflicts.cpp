#include "actors/projects/device_conflicts.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/instance_firewall.hpp"
#include "actors/projects/mac_owners.hpp"
#include "actors/projects/ovn_nics.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "backends/instance/instance_driver.hpp"
#include "messages/try.hpp"
#include "net/bridge/fan.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "net/network_service.hpp"
#include "net/nic.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr std::string_view uuid_key = "volatile.uuid";

struct family {
  std::string_view address, filtering, routes;
  std::string nic_facts::*own;
};
constexpr family families[] = {{"ipv4.address", "security.ipv4_filtering", "ipv4.routes", &nic_facts::ipv4},
                               {"ipv6.address", "security.ipv6_filtering", "ipv6.routes", &nic_facts::ipv6}};

tl::unexpected<error> bad(fault code, const std::string& device, std::string what) {
  return fail(code, "Device \"" + device + "\": " + std::move(what));
}

// ---- within one instance

struct taken_names {
  std::map<std::string, std::string> by;
  /// The device that has it already; empty: it is this one's now.
  std::string take(std::string name, const std::string& device) {
    auto [at, fresh] = by.emplace(std::move(name), device);
    return fresh ? std::string{} : at->second;
  }
};

outcome<void> check_paths(const expansion& it) {
  taken_names paths;
  for (auto& [name, device] : it.devices) {
    auto path = path_inside(device);
    if (path.empty()) continue;
    if (auto other = paths.take(path, name); !other.empty())
      return bad(fault::invalid, name, "its path " + path + " is already used by device \"" + other + '"');
  }
  return {};
}

outcome<void> check_cards(const expansion& it) {
  taken_names names, macs, links;
  for (auto& nic : nics_of(it)) {
    auto own = get(nic.config, "name"), kept = get(it.config, "volatile." + nic.device + ".name");
    auto name = std::string{own.empty() ? kept : own};
    auto other = name.empty() ? std::string{} : names.take(name, nic.device);
    if (!other.empty())
      return bad(fault::invalid, nic.device, "its name " + name + " is already used by device \"" + other + '"');
    auto link = nic.kind == nic_kind::physical ? plan_of(nic).parent : std::string{};
    if (auto same = link.empty() ? link : links.take(link, nic.device); !same.empty())
      return bad(fault::in_use, nic.device, "device \"" + same + "\" already uses the interface " + link);
    if (nic.hwaddr.empty() || nic.bridge.empty()) continue;
    if (auto same = macs.take(nic.bridge + " " + lower(nic.hwaddr), nic.device); !same.empty())
      return bad(fault::invalid, nic.device, "device \"" + same + "\" already uses the MAC address " + nic.hwaddr);
  }
  return {};
}

outcome<void> check_nats(const expansion& it) {
  for (auto& [name, device] : it.devices)
    if (get(device, "type") == "proxy" && is_true(get(device, "nat")) && !nat_of(it, device))
      return bad(fault::invalid, name,
                 "\"nat\" with a wildcard address in \"connect\" needs a NIC with a static IP address of that family");
  return {};
}

outcome<void> check_alone(const expansion& it) {
  return check_paths(it).and_then([&] { return check_cards(it); }).and_then([&] { return check_nats(it); });
}

// ---- cards among others

/// What a card has for itself on its network. A MAC address that we have made up is nobody's wish.
struct wish {
  std::string device, network;
  std::string_view option;
  std::string value; // in one spelling
  bool operator==(const wish& other) const {
    return network == other.network && option == other.option && value == other.value;
  }
};

std::string spelled(const std::string& address) {
  auto parsed = parse_ip(address);
  return parsed ? ip_text(*parsed) : address;
}

std::vector<wish> wishes_of(const expansion& it) {
  std::vector<wish> out;
  for (auto& nic : nics_of(it)) {
    if (nic.kind != nic_kind::bridged) continue;
    for (auto& each : families)
      if (auto& address = nic.*each.own; !address.empty())
        out.push_back({nic.device, nic.bridge, each.address, spelled(address)});
    if (auto mac = get(nic.config, "hwaddr"); !mac.empty())
      out.push_back({nic.device, nic.bridge, "hwaddr", lower(mac)});
  }
  return out;
}

/// The same of another instance, where it is also what we have made up for it.
std::vector<wish> belongings_of(const expansion& it) {
  auto out = wishes_of(it);
  for (auto& nic : nics_of(it))
    if (nic.kind == nic_kind::bridged && get(nic.config, "hwaddr").empty())
      out.push_back({nic.device, nic.bridge, "hwaddr", lower(nic.hwaddr)});
  return out;
}

outcome<void> check_on_foreign_bridge(const nic_facts& nic, const family& of) {
  if (is_true(get(nic.config, of.filtering))) return {};
  return bad(fault::invalid, nic.device,
             "bridge " + nic.bridge + " is not a managed network and assigns no addresses: \"" +
                 std::string{of.address} + "\" needs \"" + std::string{of.filtering} + "\" there");
}

outcome<void> check_address(const managed_network& network, const nic_facts& nic, const family& of) {
  auto* driver = find_network_driver(network.type);
  if (driver == nullptr || driver->service() == nullptr) return {};
  auto good = driver->service()->check_address(network, nic.*of.own);
  // One that nobody gives it may be what it can send from.
  if (good || (good.error().code == fault::unsupported && is_true(get(nic.config, of.filtering)))) return {};
  return bad(fault::invalid, nic.device, std::string{of.address} + " " + good.error().message);
}

outcome<void> check_addresses(const snapshot& records, const expansion& it, const std::vector<wish>& had) {
  for (auto& nic : nics_of(it)) {
    if (nic.kind != nic_kind::bridged) continue;
    for (auto& each : families) {
      wish now{nic.device, nic.bridge, each.address, spelled(nic.*each.own)};
      if (now.value.empty() || std::find(had.begin(), had.end(), now) != had.end()) continue;
      auto network = find_network(records, network_of_nic(records, it.project, nic.config));
      auto good = network ? check_address(*network, nic, each) : check_on_foreign_bridge(nic, each);
      if (!good) return good;
    }
  }
  return {};
}

bool lacks_filter_address(const config_map& nic, const family& of) {
  return is_true(get(nic, of.filtering)) && get(nic, of.address).empty();
}

// Only a managed network can allocate the address that a filter lets pass.
outcome<void> check_filter(const snapshot& records, const nic_facts& nic, const config_map& had, const family& of) {
  if (nic.kind != nic_kind::bridged || !lacks_filter_address(nic.config, of)) return {};
  if (lacks_filter_address(had, of) && get(had, "parent") == nic.bridge) return {};
  if (nic.config.contains("network") || find_network(records, {"default", nic.bridge})) return {};
  return bad(fault::invalid, nic.device,
             '"' + std::string{of.filtering} + "\" needs \"" + std::string{of.address} +
                 "\" (an address, or none) on the unmanaged bridge " + nic.bridge);
}

// An ACL that nothing enforces must not look as if it did.
outcome<void> check_nic_acls(const snapshot& records, std::string_view project, const nic_facts& nic) {
  if (!has_acl_keys(nic.config)) return {};
  auto id = network_of_nic(records, project, nic.config);
  auto network = find_network(records, id);
  if (auto* driver = network ? find_network_driver(network->type) : nullptr;
      !is_on_ovn(nic) && (!driver || !driver->traits().has_rules))
    return bad(fault::invalid, nic.device, "ACLs need a managed bridge or an OVN network");
  for (auto& name : acl_names(nic.config))
    if (!records.get(network_tables().acls, in_project(id.project, name)))
      return bad(fault::invalid, nic.device, "network ACL \"" + name + "\" does not exist");
  return {};
}

// The start checks the routes again, against all addresses of the host.
outcome<void> check_nic_routes(const snapshot& records, const nic_facts& nic, const config_map& had, const family& of) {
  auto name = std::string{of.routes}.substr(0, 4);
  auto routes = routes_to(nic.config, name);
  if (routes.empty() || routes == routes_to(had, name) || is_on_ovn(nic)) return {};
  auto networks = all_networks(records);
  std::erase_if(networks, is_ovn);
  for (auto& word : routes) {
    auto route = parse_cidr(word);
    if (!route) continue;
    for (auto& network : networks) {
      auto subnet = is_fan(network.config) ? fan_overlay(network.config) : parse_cidr(get(network.config, of.address));
      bool own = nic.kind == nic_kind::bridged && nic.bridge == network.name;
      if (subnet && route_conflicts(*route, *subnet, own))
        return bad(fault::invalid, nic.device,
                   "the route to " + word + " overlaps with " + cidr_text(network_of(*subnet)) +
                       ", the subnet of a managed network");
    }
  }
  return {};
}

// Validates the filters and routes that `before` does not have yet.
outcome<void> check_filters_and_routes(const snapshot& records, const expansion& it, const device_map& before) {
  static const config_map none;
  for (auto& nic : nics_of(it)) {
    auto at = before.find(nic.device);
    auto& had = at == before.end() ? none : at->second;
    for (auto& each : families) {
      if (auto good = check_filter(records, nic, had, each); !good) return good;
      if (auto good = check_nic_routes(records, nic, had, each); !good) return good;
    }
  }
  return {};
}

std::string uuid_of(schema::InstanceSpec::Reader spec) {
  for (auto entry : spec.getConfig())
    if (view(entry.getKey()) == uuid_key) return text(entry.getValue());
  return {};
}

/// Visits the instances or statuses that may have one of the addresses.
void scan_holders(const snapshot& records, table where, const std::vector<wish>& wanted, const record_visitor& visit) {
  bool more = true;
  for (auto one = wanted.begin(); more && one != wanted.end(); ++one)
    scan_candidates(records, where, identifier_mention(one->value), "",
                    [&](std::string_view key, std::string_view bytes) { return more = visit(key, bytes); });
}

outcome<void> check_among_others(const snapshot& records, const expansion& it, const std::vector<wish>& wanted) {
  outcome<void> good;
  auto uuid = get(it.config, uuid_key);
  expander expand{records};
  scan_holders(records, table::instances, wanted, [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (!uuid.empty() && uuid_of(spec) == uuid) return;
      auto other = expand(spec);
      auto theirs = belongings_of(other);
      // Without its port, a NIC on another project's OVN network looks like one on a bridge of that name.
      if (std::ranges::find_first_of(theirs, wanted, std::equal_to{}) != theirs.end())
        theirs = belongings_of(with_ports(records, other));
      for (auto& one : wanted)
        if (std::find(theirs.begin(), theirs.end(), one) != theirs.end())
          good = bad(fault::in_use, one.device,
                     std::string{one.option} + " " + one.value + " is in use on network " + one.network +
                         " by another instance's NIC");
    });
    return good.has_value();
  });
  return good;
}

/// Who brings the MAC addresses of its cards along, and is nobody here yet.
bool stands_by(const expansion& it) {
  return get(it.config, uuid_key).empty() && std::any_of(it.config.begin(), it.config.end(), [](auto& entry) {
           return entry.first.starts_with("volatile.") && entry.first.ends_with(".hwaddr");
         });
}

} // namespace

outcome<void> check_together(const snapshot& records, const expansion& wants, const expansion* had_before,
                             bool carried_over) {
  auto effective = with_ports(records, wants);
  auto before = had_before ? std::optional{with_ports(records, *had_before)} : std::nullopt;
  if (auto alone = check_alone(effective); !alone) { // the same fault it may keep
    auto known = before ? check_alone(*before) : outcome<void>{};
    if (known || known.error() != alone.error()) return alone;
  }
  for (auto& nic : nics_of(effective))
    if (auto good = check_nic_acls(records, effective.project, nic); !good) return good;
  if (!carried_over)
    if (auto good = check_filters_and_routes(records, effective, before ? before->devices : device_map{}); !good)
      return good;
  if (auto good = check_ovn_nics(records, effective, before ? before->devices : device_map{},
                                 carried_over || stands_by(effective));
      !good)
    return good;
  auto wanted = wishes_of(effective);
  if (wanted.empty()) return {};
  auto had = before ? wishes_of(*before) : std::vector<wish>{};
  if (auto good = check_addresses(records, effective, had); !good) return good;
  std::erase_if(wanted, [&](auto& one) { return std::find(had.begin(), had.end(), one) != had.end(); });
  if (wanted.empty() || carried_over || stands_by(effective)) return {};
  return check_among_others(records, effective, wanted);
}

outcome<void> address_claims::add(const snapshot& records, const expansion& effective, const expansion& before) {
  if (effective.devices == before.devices || stands_by(effective)) return {};
  auto had = wishes_of(with_ports(records, before));
  for (auto& one : wishes_of(with_ports(records, effective)))
    if (std::ranges::count(had, one) == 0 && !claimed_.insert(one.network + ' ' + one.value).second)
      return bad(fault::in_use, one.device,
                 std::string{one.option} + " " + one.value + " would be given to several NICs on network " +
                     one.network);
  return {};
}

outcome<void> check_beside_running(const snapshot& records, std::string_view id, const expansion& effective) {
  TRY(check_macs_at_start(records, id, effective));
  auto wanted = wishes_of(with_ports(records, effective));
  std::erase_if(wanted, [&](auto& one) {
    return one.option != "hwaddr" && find_network(records, {"default", one.network});
  });
  outcome<void> good;
  if (wanted.empty()) return good;
  scan_holders(records, table::statuses, wanted, [&](std::string_view other, std::string_view bytes) {
    message<schema::InstanceStatus>::from_bytes(bytes).read([&](schema::InstanceStatus::Reader status) {
      if (other == id || status.getMonitor() <= 0) return;
      auto theirs = belongings_of({to_map(status.getConfig()), to_map(status.getDevices())});
      for (auto& one : wanted)
        if (std::find(theirs.begin(), theirs.end(), one) != theirs.end())
          good = bad(fault::in_use, one.device,
                     std::string{one.option} + " " + one.value + " is in use on network " + one.network +
                         " by another running instance");
    });
    return good.has_value();
  });
  return good;
}

void take_addresses(batch& commit, const snapshot& judged_on, const expansion& effective) {
  for (auto& one : wishes_of(effective)) {
    auto mark = "cards/" + one.network + "/" + one.value;
    commit.conditions.push_back(unchanged(judged_on, table::counters, mark));
    commit.writes.push_back({table::counters, mark, make_uuid_v4()});
  }
}

} // namespace troupe
