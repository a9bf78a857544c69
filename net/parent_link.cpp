#include "net/parent_link.hpp"

#include "net/links.hpp"
#include "net/names.hpp"
#include "net/nic.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr const char* keys[] = {"gvrp", "mtu", "parent", "vlan"};

tl::unexpected<error> bad(fault code, const std::string& link, const std::string& why) {
  return fail(code, "\"parent\" cannot be " + link + ": " + why);
}

/// Who else it belongs to: what this server, or another on this host, has made bears its mark.
outcome<void> check_owner(const link_facts& link) {
  if (link.alias == network_mark)
    return bad(fault::in_use, link.name,
               "it is a managed network; set \"network=" + link.name + "\" on the NIC instead");
  if (link.alias.starts_with("troupe-")) return bad(fault::in_use, link.name, "it belongs to an instance's NIC");
  if (link.type == "loopback") return bad(fault::invalid, link.name, "it is a loopback interface");
  if (!link.master.empty()) return bad(fault::in_use, link.name, "it is a port of " + link.master);
  return {};
}

/// Whether the kernel knows VLANs, and whether this one is free, only a NIC can tell.
outcome<void> try_vlan(const managed_network& network, bool moves) {
  nic_link nic;
  nic.what = moves ? nic_kind::physical : nic_kind::macvlan;
  nic.parent = link_on_parent(network.config);
  nic.mark = "network." + network.name;
  nic.vlan.of = get(network.config, "parent");
  nic.vlan.number = static_cast<uint16_t>(std::stoi(std::string{get(network.config, "vlan")}));
  auto there = prepare_nic(nic);
  release_nic(nic);
  return there;
}

} // namespace

std::string link_on_parent(const config_map& config) {
  std::string out{get(config, "parent")};
  if (auto vlan = get(config, "vlan"); !vlan.empty()) out += "." + std::string{vlan};
  return out;
}

config_map port_on_parent(std::string_view nictype, const config_map& config) {
  config_map out{{"nictype", std::string{nictype}}};
  for (auto* key : keys) out[key] = get(config, key);
  return out;
}

outcome<void> check_parent(const managed_network& wanted, const managed_network* before, bool moves) {
  auto& config = wanted.config;
  auto is_same = [&](auto* key) { return get(config, key) == get(before->config, key); };
  if (before != nullptr && std::all_of(std::begin(keys), std::end(keys), is_same)) return {};
  auto parent = std::string{get(config, "parent")}, on = link_on_parent(config);
  if (parent.empty()) return fail(fault::invalid, "\"parent\" is required: the host interface that the network uses");
  if (is_true(get(config, "gvrp")) && get(config, "vlan").empty())
    return fail(fault::invalid, "\"gvrp\" needs \"vlan\"");
  if (!is_interface_name(on))
    return fail(fault::invalid, "The name of the VLAN interface, " + on + ", would be too long");
  auto link = get_link(parent);
  if (!link) return bad(fault::invalid, parent, "the host has no such interface");
  if (before != nullptr && is_same("parent") && link->master == "ovs-system") link->master.clear(); // as an uplink
  if (auto good = check_owner(*link); !good) return good;
  if (moves && (on == parent || link->kind == "bridge")) return {}; // a bridge can only be an uplink
  if (std::strtol(std::string{get(config, "mtu")}.c_str(), nullptr, 10) > link->mtu)
    return fail(fault::invalid, "\"mtu\" can be at most " + std::to_string(link->mtu) + ", the MTU of " + parent);
  return on == parent ? outcome<void>{} : try_vlan(wanted, moves);
}

} // namespace troupe
