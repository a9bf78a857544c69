#include "actors/config/instance_nics.hpp"

#include "actors/config/cloud_init_id.hpp"
#include "actors/config/cloud_seed.hpp"
#include "actors/config/device_options.hpp"
#include "actors/records/names.hpp"
#include "actors/records/provider_rules.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/storage/storage_driver.hpp"
#include "net/acl/acl.hpp"
#include "net/rates.hpp"
#include "net/tap.hpp"
#include "net/virtual_function.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <set>

namespace troupe {
namespace {

std::string volatile_key(std::string_view device, std::string_view what) {
  return "volatile." + std::string{device} + "." + std::string{what};
}

// A NIC that names a bridge as its network has no nictype.
nic_kind kind_of_nic(const config_map& device) {
  if (!get(device, "nested").empty()) return nic_kind::nested;
  return find_nic_kind(get(device, "nictype")).value_or(nic_kind::bridged);
}

std::vector<std::string> list_of(const nic_facts& nic, std::string_view option) {
  auto list = get(nic.config, option);
  return list.empty() ? std::vector<std::string>{} : words_of(list);
}

uint32_t number_of(const nic_facts& nic, std::string_view option) {
  return static_cast<uint32_t>(std::strtoul(std::string{get(nic.config, option)}.c_str(), nullptr, 10));
}

constexpr const char* families[] = {"ipv4", "ipv6"};

// On its link's own network, where a prefix length counts.
bool is_layer2(const nic_facts& nic) { return nic.kind == nic_kind::ipvlan && option_of(nic.config, "mode") == "l2"; }

std::vector<std::string> inner_addresses(const nic_facts& nic) {
  std::vector<std::string> out;
  if (nic.kind != nic_kind::routed && nic.kind != nic_kind::ipvlan) return out;
  bool layer2 = is_layer2(nic);
  auto add = [&](std::string_view option, const char* prefix) {
    for (auto& address : list_of(nic, option))
      out.push_back(address.find('/') == address.npos ? address + prefix : address);
  };
  add("ipv4.address", layer2 ? "/24" : "/32");
  add("ipv6.address", layer2 ? "/64" : "/128");
  return out;
}

std::vector<std::string> host_addresses(const nic_facts& nic, bool gateways_only) {
  std::vector<std::string> out;
  if (nic.kind != nic_kind::routed) return out;
  for (std::string family : families) {
    bool wanted = !gateways_only || option_of(nic.config, family + ".gateway") == "auto";
    if (!get(nic.config, family + ".address").empty() && wanted)
      out.emplace_back(option_of(nic.config, family + ".host_address"));
  }
  return out;
}

std::vector<std::string> inner_gateways(const nic_facts& nic) {
  if (nic.kind != nic_kind::ipvlan) return host_addresses(nic, true);
  std::vector<std::string> out;
  for (std::string family : families) {
    auto set = get(nic.config, family + ".gateway");
    if (get(nic.config, family + ".address").empty()) continue;
    if (is_layer2(nic) && !set.empty() && set != "none") out.emplace_back(set);
    if (!is_layer2(nic) && set != "none") out.emplace_back(family == "ipv4" ? "0.0.0.0" : "::");
  }
  return out;
}

port_vlans port_vlans_of(const nic_facts& nic) {
  port_vlans out;
  out.untagged = get(nic.config, "vlan");
  for (auto& one : list_of(nic, "vlan.tagged")) {
    auto dash = one.find('-');
    auto first = static_cast<uint16_t>(std::strtoul(one.c_str(), nullptr, 10));
    auto last = dash == one.npos ? first : static_cast<uint16_t>(std::strtoul(one.c_str() + dash + 1, nullptr, 10));
    out.tagged.emplace_back(first, last);
  }
  return out;
}

// The addresses and subnets that the filter of one family lets the NIC send from.
std::vector<std::string> allowed_sources(const nic_facts& nic, const std::string& family, const std::string& address) {
  if (get(nic.config, family + ".address") == "none") return {};
  auto out = routes_to(nic.config, family);
  if (!address.empty()) out.push_back(address);
  return out;
}

// What the card lies on: its parent, or a VLAN of it.
std::string parent_of(const nic_facts& nic) {
  auto vlan = get(nic.config, "vlan");
  return nic.kind == nic_kind::bridged || nic.kind == nic_kind::nested || nic.kind == nic_kind::sriov || vlan.empty()
             ? nic.bridge
             : nic.bridge + "." + std::string{vlan};
}

} // namespace

bool filters_addresses(const config_map& nic, const std::string& family) {
  return is_true(get(nic, "security." + family + "_filtering")) || has_acl_keys(nic);
}

std::vector<std::string> routes_to(const config_map& nic, const std::string& family) {
  auto out = words_of(get(nic, family + ".routes"));
  std::ranges::copy(words_of(get(nic, family + ".routes.external")), std::back_inserter(out));
  return out;
}

bool needs_allocation(const nic_facts& nic, std::string_view family) {
  std::string name{family};
  return nic.managed && nic.kind == nic_kind::bridged && filters_addresses(nic.config, name) &&
         get(nic.config, name + ".address").empty();
}

std::string allocation_key(std::string_view device, std::string_view family) {
  return volatile_key(device, std::string{family} + ".allocated");
}

bool is_allocation_key(std::string_view key) { return key.starts_with("volatile.") && key.ends_with(".allocated"); }

nic_plan plan_of(const nic_facts& nic) {
  nic_plan plan{nic.kind == nic_kind::routed ? std::string{} : parent_of(nic),
                nic.host_name,
                nic.name,
                nic.hwaddr,
                nic.mtu,
                nic.kind};
  if (nic.kind == nic_kind::sriov) plan.parent = function_name(nic.hwaddr);
  plan.device = nic.device;
  plan.bus = get(nic.config, "io.bus");
  plan.boot_priority = parse_number<int>(get(nic.config, "boot.priority"));
  plan.addresses = inner_addresses(nic);
  plan.gateways = inner_gateways(nic);
  if (nic.kind == nic_kind::ipvlan) plan.mode = option_of(nic.config, "mode");
  return plan;
}

nic_link link_of(const nic_facts& nic, const std::string& table) {
  nic_link link;
  link.what = nic.kind;
  link.parent = parent_of(nic);
  link.host_name = nic.kind == nic_kind::macvlan ? macvtap_name(nic.hwaddr) : nic.host_name; // a container's has none
  link.mark = table + "." + nic.device;
  link.name = nic.name;
  link.hwaddr = nic.hwaddr;
  link.mtu = nic.mtu;
  if (nic.kind == nic_kind::ovn || nic.kind == nic_kind::nested) return link; // its routes are in OVN
  link.addresses = inner_addresses(nic);
  link.gateways = inner_gateways(nic);
  if (nic.kind == nic_kind::ipvlan) link.mode = option_of(nic.config, "mode");
  if (nic.kind == nic_kind::bridged)
    link.vlans = port_vlans_of(nic);
  else if (link.parent != nic.bridge)
    link.vlan = {nic.bridge, static_cast<uint16_t>(number_of(nic, "vlan")), is_true(get(nic.config, "gvrp")),
                 nic.kind == nic_kind::physical ? nic.mtu : 0};
  for (auto& address : host_addresses(nic, false))
    link.host_addresses.push_back(address + (address.find(':') == address.npos ? "/32" : "/128"));
  for (std::string family : families) {
    for (auto& route : routes_to(nic.config, family)) link.routes.push_back(route);
    if (auto number = number_of(nic, family + ".host_table"); number > 0) link.tables.push_back(number);
    if (nic.kind == nic_kind::routed && is_true(option_of(nic.config, family + ".neighbor_probe")))
      for (auto& address : list_of(nic, family + ".address")) link.probed.push_back(address);
  }
  link.ingress = rate_limit_of(nic.config, "limits.ingress");
  link.queue_length = number_of(nic, "queue.tx.length");
  link.isolated = is_true(get(nic.config, "security.port_isolation"));
  return link;
}

nic_rules rules_of(const nic_facts& nic) {
  nic_rules rules{nic.host_name, nic.hwaddr, nic.kind == nic_kind::bridged};
  if (!traits_of(nic.kind).has_host_end || nic.kind == nic_kind::ovn) return rules;
  rules.mac_filtering = is_true(get(nic.config, "security.mac_filtering"));
  rules.ipv4_filtering = filters_addresses(nic.config, "ipv4");
  rules.ipv6_filtering = filters_addresses(nic.config, "ipv6");
  rules.ipv4 = allowed_sources(nic, "ipv4", nic.ipv4.empty() ? nic.allocated_ipv4 : nic.ipv4);
  rules.ipv6 = allowed_sources(nic, "ipv6", nic.ipv6.empty() ? nic.allocated_ipv6 : nic.ipv6);
  rules.egress = rate_limit_of(nic.config, "limits.egress");
  rules.priority = number_of(nic, "limits.priority");
  return rules;
}

std::vector<nic_facts> nics_of(const expansion& effective) {
  std::vector<nic_facts> out;
  for (auto& [device, config] : effective.devices) {
    if (get(config, "type") != "nic") continue;
    auto pick = [&, &device = device, &config = config](std::string_view key) {
      auto own = get(config, key);
      return std::string{own.empty() ? get(effective.config, volatile_key(device, key)) : own};
    };
    nic_facts nic{device, std::string{get(config, "network")}};
    nic.kind = kind_of_nic(config);
    nic.bridge = get(config, "parent");
    if (nic.kind == nic_kind::bridged && nic.bridge.empty()) nic.bridge = nic.network;
    if (nic.kind == nic_kind::bridged) nic.network = nic.bridge;
    nic.managed = !nic.network.empty();
    nic.config = config;
    nic.host_name = pick("host_name");
    nic.hwaddr = traits_of(nic.kind).gets_hwaddr ? pick("hwaddr") : std::string{get(config, "hwaddr")};
    nic.name = pick("name");
    if (nic.name.empty()) nic.name = "eth" + std::to_string(out.size());
    nic.ipv4 = get(config, "ipv4.address");
    nic.ipv6 = get(config, "ipv6.address");
    for (auto* address : {&nic.ipv4, &nic.ipv6})
      if (*address == "none") address->clear();
    nic.allocated_ipv4 = get(effective.config, allocation_key(device, "ipv4"));
    nic.allocated_ipv6 = get(effective.config, allocation_key(device, "ipv6"));
    nic.mtu = static_cast<uint32_t>(std::strtoul(std::string{get(config, "mtu")}.c_str(), nullptr, 10));
    out.push_back(std::move(nic));
  }
  return out;
}

namespace {

// eth0, eth1, …: a card keeps its name when others come and go.
void settle_names(config_map& own_config, const expansion& effective) {
  std::set<std::string, std::less<>> taken;
  for (auto& [device, config] : effective.devices) {
    auto own = get(config, "name"), kept = get(own_config, volatile_key(device, "name"));
    if (get(config, "type") == "nic") taken.emplace(own.empty() ? kept : own);
  }
  for (auto& [device, config] : effective.devices) {
    if (get(config, "type") != "nic" || !get(config, "name").empty()) continue;
    auto& kept = own_config[volatile_key(device, "name")];
    for (int i = 0; kept.empty(); ++i)
      if (auto name = "eth" + std::to_string(i); taken.insert(name).second) kept = name;
  }
}

std::string cloud_init_id(const std::string& name, const config_map& own_config, const expansion& effective) {
  auto told = std::string{get(own_config, "volatile.uuid")} + '\0' + name;
  for (auto& [key, value] : effective.config)
    if (is_seed_key(key)) told += '\0' + key + '\0' + value;
  for (auto& [device, config] : effective.devices) {
    if (get(config, "type") != "nic") continue;
    auto own = get(config, "name");
    told += '\0';
    told += own.empty() ? get(own_config, volatile_key(device, "name")) : own;
  }
  return uuid_of(told);
}

} // namespace

void settle_volatile(const std::string& name, config_map& own_config, const expansion& effective) {
  std::erase_if(own_config, [&](auto& entry) {
    auto& key = entry.first;
    if (!key.starts_with("volatile.") ||
        !(key.ends_with(".hwaddr") || key.ends_with(".host_name") || key.ends_with(".name")))
      return false;
    auto device = key.substr(9, key.rfind('.') - 9);
    auto at = effective.devices.find(device);
    return at == effective.devices.end() || get(at->second, "type") != "nic";
  });
  for (auto& [device, config] : effective.devices) {
    if (get(config, "type") != "nic") continue;
    auto kind = kind_of_nic(config);
    if (!traits_of(kind).gets_hwaddr) continue;
    auto mac = std::string{get(config, "hwaddr")};
    if (mac.empty()) {
      auto& kept = own_config[volatile_key(device, "hwaddr")];
      if (kept.empty()) kept = random_mac();
      mac = kept;
    }
    if (traits_of(kind).has_host_end && get(config, "host_name").empty()) {
      auto& kept = own_config[volatile_key(device, "host_name")];
      if (kept.empty()) kept = "veth" + random_hex(4); // daemons side by side never meet
    }
  }
  settle_names(own_config, effective);
  update_cloud_init_id(own_config, cloud_init_id(name, own_config, effective));
}

} // namespace troupe
