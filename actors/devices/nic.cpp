#include "actors/devices/hardware.hpp"
#include "actors/devices/passed_nic.hpp"
#include "actors/records/names.hpp"
#include "net/cidr.hpp"
#include "net/links.hpp"
#include "net/moved_interfaces.hpp"
#include "net/names.hpp"
#include "net/neighbor_probe.hpp"
#include "net/network_keys.hpp"
#include "net/nic_repair.hpp"
#include "net/rates.hpp"
#include "net/tap.hpp"
#include "runtime/base/text.hpp"

#include <sys/socket.h>

namespace troupe {
namespace {

bool is_vlan(std::string_view value) { return is_well_formed(forms::range<1, 4094>, value) && value[0] != '0'; }

bool is_vlan_range(std::string_view value) {
  auto dash = value.find('-');
  if (dash == value.npos) return is_vlan(value);
  auto first = value.substr(0, dash), last = value.substr(dash + 1);
  return is_vlan(first) && is_vlan(last) && std::stoi(std::string{first}) < std::stoi(std::string{last});
}

template <int Family, bool Prefix>
bool is_address(std::string_view value) {
  return parse_ip(value, Family) || (Prefix && parse_cidr(value, Family));
}

template <bool (*Accept)(std::string_view)>
bool is_list_of(std::string_view value) {
  auto words = words_of(value);
  return !words.empty() && std::all_of(words.begin(), words.end(), Accept);
}

constexpr value_form nic_mtu{"integer", "a whole number", [](std::string_view v) { return v.size() <= 5; }, false, 68,
                             65535};
constexpr value_form bit_rate{"string", "a rate like 10Mbit", [](std::string_view v) { return !!parse_bits(v); }};
constexpr value_form vlan_id{"string", "1 to 4094", is_vlan};
constexpr value_form vlan_ids{"string", "numbers from 1 to 4094, or ranges like 10-20", is_list_of<is_vlan_range>};
constexpr value_form ipv4_list{"string", "IPv4 addresses", is_list_of<is_address<AF_INET, false>>};
constexpr value_form ipv6_list{"string", "IPv6 addresses", is_list_of<is_address<AF_INET6, false>>};
constexpr value_form ipv4_hosts{"string", "IPv4 addresses", is_list_of<is_address<AF_INET, true>>};
constexpr value_form ipv6_hosts{"string", "IPv6 addresses", is_list_of<is_address<AF_INET6, true>>};

constexpr device_kind_spec nic_kinds[] = {
    {"nic-bridged", "restricted.devices.nic", "A veth pair with one end in a bridge"},
    {"nic-macvlan", "restricted.devices.nic", "A macvlan interface on a host interface"},
    {"nic-p2p", "restricted.devices.nic", "A veth pair with one end on the host"},
    {"nic-physical", "restricted.devices.nic",
     "A host interface that is moved into a container, or passed through to a VM"},
    {"nic-routed", "restricted.devices.nic", "A veth pair, with the instance's addresses routed by the host"},
    {"nic-ipvlan", "restricted.devices.nic", "An ipvlan interface, which shares the MAC address of a host interface",
     "", "a VM's NIC needs its own MAC address; use nictype macvlan or routed"},
    {"nic-sriov", "restricted.devices.nic", "A free SR-IOV virtual function of a host interface"},
    {"nic-ovn", "restricted.devices.nic", "A veth pair with one end in an OVN network"},
};

constexpr std::string_view veths = "nic-bridged nic-p2p nic-routed",
                           own_mac = "nic-bridged nic-macvlan nic-p2p nic-routed",
                           on_vlans = "nic-ipvlan nic-macvlan nic-physical nic-routed",
                           no_vlan = "a veth pair has no VLAN; create one inside the instance",
                           no_maas = "MAAS is not supported, nor by newer LXD";
constexpr key_traits bridged{.kinds = "nic-bridged"}, routed{.kinds = "nic-routed"}, ipvlan{.kinds = "nic-ipvlan"},
    bridged_live{.when = applies::in_place, .kinds = "nic-bridged"}, ovn{.kinds = "nic-ovn"},
    ovn_live{.when = applies::in_place, .kinds = "nic-ovn"},
    acl_live{.when = applies::in_place, .kinds = "nic-bridged nic-ovn"},
    acl_default{.when = applies::in_place, .kinds = "nic-bridged nic-ovn", .choices = "allow reject drop"},
    veths_live{.when = applies::in_place, .kinds = veths};

// clang-format off
constexpr config_key nic_options[] = {
    {"acceleration", forms::text, "none", "Hardware offload, which is not supported", {.kinds = "nic-ovn", .choices = "none"}},
    {"boot.priority", forms::whole, "", "VMs: boot from the network, before disks and NICs of a lower priority",
     {.when = applies::in_place, .kinds = "nic-bridged nic-macvlan nic-ovn nic-p2p nic-routed"}},
    {"gvrp", forms::boolean, "false", "Register the VLAN with the network's switches (GVRP)", {.kinds = on_vlans}},
    {"host_name", forms::interface_name, "", "Name of the host-side interface. If unset, one is generated and kept",
     {.kinds = "nic-bridged nic-ovn nic-p2p nic-routed"}},
    {"hwaddr", forms::hwaddr, "", "MAC address. If unset, one is generated and kept",
     {.kinds = "nic-bridged nic-macvlan nic-ovn nic-p2p nic-routed nic-sriov"}},
    {"hwaddr", forms::hwaddr, "", "MAC address",
     {.kinds = "nic-ipvlan", .refused = "the NIC has the MAC address of the host interface"}},
    {"hwaddr", forms::hwaddr, "", "MAC address while the instance has the interface", {.kinds = "nic-physical"}},
    {"io.bus", forms::text, "virtio", "VMs: the NIC's model. With image.vm_devices=emulated, the default is e1000e",
     {.kinds = "nic-bridged nic-macvlan nic-ovn nic-p2p nic-routed", .choices = "virtio e1000e"}},
    {"ipv4.address", forms::ipv4, "", "Static IP address, assigned by DHCP. With filtering, none blocks IPv4",
     bridged_live},
    {"ipv4.address", forms::ipv4, "", "Static IP address, assigned by DHCP. If unset, the network allocates one", ovn},
    {"ipv4.address", ipv4_hosts, "", "The NIC's addresses; with mode l2 also in the form 10.0.0.2/24", ipvlan},
    {"ipv4.gateway", forms::text, "",
     "Mode l3s: auto adds a default route, none does not. Mode l2: the gateway's address", ipvlan},
    {"ipv4.address", ipv4_list, "", "The NIC's addresses", routed},
    {"ipv4.gateway", forms::text, "auto", "Whether the instance gets a default route",
     {.kinds = "nic-routed", .choices = "auto none"}},
    {"ipv4.host_address", forms::ipv4, "169.254.0.1", "Address of the host-side interface", routed},
    {"ipv4.host_table", forms::whole, "", "An additional routing table of the host that gets the routes",
     {.kinds = "nic-ipvlan nic-routed"}},
    {"ipv4.neighbor_probe", forms::boolean, "true",
     "Refuse an address that a neighbor on the parent's network answers for",
     {.when = applies::in_place, .kinds = "nic-routed"}},
    {"ipv4.routes", forms::subnets_v4, "", "Subnets that the host routes to the NIC", veths_live},
    {"ipv4.routes.external", forms::subnets_v4, "", "The same, and announced by BGP while the instance runs", bridged_live},
    {"ipv4.routes", forms::subnets_v4, "", "Subnets that the network routes to the NIC", ovn_live},
    {"ipv4.routes.external", forms::subnets_v4, "", "The same for subnets of the uplink's ipv4.routes, without NAT", ovn_live},
    {"ipv6.address", forms::ipv6, "", "Static IP address, assigned by DHCP. With filtering, none blocks IPv6",
     bridged_live},
    {"ipv6.address", forms::ipv6, "", "Static IP address, assigned by DHCP. If unset, the network allocates one", ovn},
    {"ipv6.address", ipv6_hosts, "", "The NIC's addresses; with mode l2 also in the form fd00::2/64", ipvlan},
    {"ipv6.gateway", forms::text, "",
     "Mode l3s: auto adds a default route, none does not. Mode l2: the gateway's address", ipvlan},
    {"ipv6.address", ipv6_list, "", "The NIC's addresses", routed},
    {"ipv6.gateway", forms::text, "auto", "Whether the instance gets a default route",
     {.kinds = "nic-routed", .choices = "auto none"}},
    {"ipv6.host_address", forms::ipv6, "fe80::1", "Address of the host-side interface", routed},
    {"ipv6.host_table", forms::whole, "", "An additional routing table of the host that gets the routes",
     {.kinds = "nic-ipvlan nic-routed"}},
    {"ipv6.neighbor_probe", forms::boolean, "true",
     "Refuse an address that a neighbor on the parent's network answers for",
     {.when = applies::in_place, .kinds = "nic-routed"}},
    {"ipv6.routes", forms::subnets_v6, "", "Subnets that the host routes to the NIC", veths_live},
    {"ipv6.routes.external", forms::subnets_v6, "", "The same, and announced by BGP while the instance runs", bridged_live},
    {"ipv6.routes", forms::subnets_v6, "", "Subnets that the network routes to the NIC", ovn_live},
    {"ipv6.routes.external", forms::subnets_v6, "", "The same for subnets of the uplink's ipv6.routes, without NAT", ovn_live},
    {"limits.egress", bit_rate, "", "Limit of outgoing traffic; the excess is dropped", veths_live},
    {"limits.ingress", bit_rate, "", "Limit of incoming traffic; the excess is queued", veths_live},
    {"limits.max", bit_rate, "", "Sets both limits.egress and limits.ingress", veths_live},
    {"limits.egress", bit_rate, "", "Limit of outgoing traffic; the excess is dropped", ovn_live},
    {"limits.ingress", bit_rate, "", "Limit of incoming traffic; the excess is dropped", ovn_live},
    {"limits.max", bit_rate, "", "Sets both limits.egress and limits.ingress", ovn_live},
    {"limits.priority", forms::whole, "", "Priority of outgoing packets", veths_live},
    {"maas.subnet.ipv4", forms::text, "", "MAAS subnet", {.refused = no_maas}},
    {"maas.subnet.ipv6", forms::text, "", "MAAS subnet", {.refused = no_maas}},
    {"mode", forms::text, "l3s", "l3s: the host answers ARP and NDP for the NIC; l2: the instance does",
     {.kinds = "nic-ipvlan", .choices = "l3s l2"}},
    {"mtu", nic_mtu, "", "MTU. If unset, the parent's", {.kinds = own_mac}},
    {"mtu", nic_mtu, "", "MTU. If unset, the parent's", ipvlan},
    {"mtu", nic_mtu, "", "MTU while the instance has the interface", {.kinds = "nic-physical"}},
    {"mtu", nic_mtu, "", "Containers: MTU. If unset, the driver's", {.kinds = "nic-sriov"}},
    {"name", forms::interface_name, "", "Interface name in the instance. If unset, eth0, eth1, …"},
    {"nested", forms::text, "", "Another OVN NIC of the instance, on which this one is a VLAN that the guest creates", ovn},
    {"network", forms::text, "", "A managed network; replaces nictype and parent",
     {.kinds = "nic-bridged nic-macvlan nic-ovn nic-physical nic-sriov"}},
    {"nictype", forms::text, "", "Type of the NIC", {.choices = "bridged ipvlan macvlan p2p physical routed sriov"}},
    {"parent", forms::interface_name, "", "The host's bridge or interface", {.kinds = "nic-bridged nic-routed"}},
    {"parent", forms::interface_name, "", "The host interface",
     {.required = true, .kinds = "nic-ipvlan nic-macvlan nic-physical nic-sriov"}},
    {"queue.tx.length", forms::whole, "", "Transmit queue length of the host-side interface", veths_live},
    {"security.acls", forms::acl_list, "",
     "ACLs in addition to the network's. Any security.acls option turns on IPv4 and IPv6 filtering", bridged_live},
    {"security.acls", forms::acl_list, "", "ACLs in addition to the network's", ovn_live},
    {"security.acls.default.egress.action", forms::text, "",
     "Action for outgoing packets that no rule matches. If unset, the network's", acl_default},
    {"security.acls.default.egress.logged", forms::boolean, "", "Whether these packets are logged", acl_live},
    {"security.acls.default.ingress.action", forms::text, "",
     "Action for incoming packets that no rule matches. If unset, the network's", acl_default},
    {"security.acls.default.ingress.logged", forms::boolean, "", "Whether these packets are logged", acl_live},
    {"security.ipv4_filtering", forms::boolean, "false",
     "Allow only ipv4.address and ipv4.routes as source. A managed bridge allocates the address if it is unset",
     bridged_live},
    {"security.ipv6_filtering", forms::boolean, "false",
     "Allow only ipv6.address and ipv6.routes as source. A managed bridge allocates the address if it is unset",
     bridged_live},
    {"security.mac_filtering", forms::boolean, "false", "Allow only the NIC's own MAC address as source", bridged_live},
    {"security.mac_filtering", forms::boolean, "false", "Allow only the NIC's own MAC address as source (spoof check)",
     {.kinds = "nic-sriov"}},
    {"security.port_isolation", forms::boolean, "false", "Block traffic to other isolated ports of the bridge",
     bridged_live},
    {"vlan", forms::text, "", "Untagged VLAN of the bridge port, or none", bridged},
    {"vlan", forms::text, "", "VLAN", {.kinds = "nic-p2p", .refused = no_vlan}},
    {"vlan", vlan_id, "", "VLAN ID on the parent interface", {.kinds = on_vlans}},
    {"vlan", vlan_id, "", "VLAN ID that the parent adds to the NIC's traffic", {.kinds = "nic-sriov"}},
    {"vlan", vlan_id, "", "VLAN ID of a nested NIC", ovn},
    {"vlan.tagged", vlan_ids, "", "Tagged VLANs of the bridge port", bridged},
    {"attached", forms::boolean, "", "Whether the device is attached", {.refused = incus_option}},
    {"connected", forms::boolean, "", "Whether the NIC has a carrier", {.refused = incus_option}},
};
// clang-format on

// The valid gateways and addresses depend on the mode.
outcome<void> check_ipvlan(const device_ref& it) {
  bool layer2 = option_of(it.config, "mode") == "l2";
  if (!layer2 && !it.has("ipv4.address") && !it.has("ipv6.address"))
    return it.bad("an ipvlan NIC needs \"ipv4.address\" or \"ipv6.address\", or mode l2");
  for (auto [family, number] : {std::pair{"ipv4", AF_INET}, {"ipv6", AF_INET6}}) {
    auto option = std::string{family} + ".gateway", gateway = std::string{it.get(option)};
    if (gateway.empty() || gateway == "none") continue;
    if (layer2 ? !parse_ip(gateway, number) : gateway != "auto")
      return it.bad('"' + option + (layer2 ? "\" takes an address" : "\" takes auto or none"));
    if (!it.has(std::string{family} + ".address"))
      return it.bad('"' + option + "\" needs an address of the same family");
  }
  for (auto option : {"ipv4.address", "ipv6.address"})
    if (!layer2 && it.get(option).find('/') != std::string_view::npos)
      return it.bad(std::string{"\""} + option + "\" takes addresses without a prefix length, unless mode is l2");
  return {};
}

outcome<void> check_vlan(const device_ref& it) {
  auto vlan = it.get("vlan");
  if (it.is("gvrp") && vlan.empty()) return it.bad("\"gvrp\" needs \"vlan\"");
  if (vlan.empty() || it.get("nictype") == "sriov") return {};
  if (it.has("network") || it.get("nictype") == "bridged") {
    if (vlan == "none" || is_vlan(vlan)) return {};
    return it.bad("\"vlan\" takes a number from 1 to 4094, or none");
  }
  auto name = std::string{it.get("parent")} + "." + std::string{vlan};
  if (!it.has("parent")) return it.bad("\"vlan\" needs a \"parent\"");
  if (!is_interface_name(name)) return it.bad("the name of the VLAN interface, " + name + ", would be too long");
  return {};
}

nic_facts nic_of(const placed_device& it) {
  auto nics = nics_of(it.in);
  return std::move(*std::find_if(nics.begin(), nics.end(), [&](auto& nic) { return nic.device == it.name; }));
}

nic_link link_for(const placed_device& it) { return link_of(nic_of(it), it.table); }

// A routed NIC is not attached to its parent, so neither liblxc nor QEMU knows that parent's MTU.
outcome<void> prepare_routed(nic_plan& plan, const nic_link& link, bool probe) {
  constexpr uint32_t default_mtu = 1500; // not set, so that the virtual hardware of a saved VM state still fits
  if (link.what != nic_kind::routed) return {};
  auto mtu = TRY(mtu_of(link));
  if (mtu != default_mtu) plan.mtu = mtu;
  return probe ? probe_neighbors(link) : outcome<void>{};
}

outcome<void> add_tap(nic_plan& plan, const nic_link& link) {
  auto tap = TRY(open_tap(link));
  plan.add_queue = [link] { return open_tap_queue(link); };
  plan.offloads = !needs_checksums(link);
  plan.queues = {std::make_shared<unique_fd>(std::move(tap))};
  return {};
}

outcome<void> plug_tap(const host_device& it, const nic_link& link) {
  auto plan = plan_of(nic_of(it));
  TRY(prepare_nic(link));
  TRY(prepare_routed(plan, link, !it.change.repair));
  TRY(add_tap(plan, link));
  TRY(settle_nic(link));
  return it.driver().plug(it.change.who, plan);
}

bool is_host_hardware(const config_map& nic) { return has_word("physical sriov", get(nic, "nictype")); }
bool is_vm_hardware(const host_device& it) { return it.change.is_vm() && is_host_hardware(it.config); }

// With a VLAN, only the VLAN's interface leaves the host, and `prepare_nic` knows its other users.
outcome<void> check_parent_unshared(const host_device& it, const std::string& own_key) {
  auto link = link_for(it);
  if (link.what != nic_kind::physical || !link.vlan.of.empty()) return {};
  return it.named(check_no_nics_on(it.with, link.parent, own_key));
}

// From here on a virtual function is like any interface of the host that is moved into a container.
outcome<nic_link> take_function(const host_device& it) {
  auto nic = nic_of(it);
  TRY(take_function_for_container(it, nic));
  auto link = link_for(it);
  link.what = nic_kind::physical;
  link.parent = plan_of(nic).parent;
  return link;
}

class nic_device final : public device_type {
public:
  using device_type::device_type;

  // On a bridge, the address "none" makes the filter of that family drop everything.
  bool is_special_value(std::string_view kind, std::string_view option, std::string_view value) const override {
    return kind == "nic-bridged" && value == "none" && (option == "ipv4.address" || option == "ipv6.address");
  }

  outcome<void> validate(const device_ref& it) const override {
    for (std::string family : {"ipv4", "ipv6"})
      if (it.get(family + ".address") == "none" && !it.is("security." + family + "_filtering"))
        return it.bad('"' + family + ".address\" can be none only with \"security." + family + "_filtering\"");
    bool managed = it.has("network");
    if (managed && (it.has("nictype") || it.has("parent")))
      return it.bad("\"network\" excludes \"nictype\" and \"parent\"");
    if (!managed && it.get("nictype") == "bridged" && !it.has("parent")) return it.bad("\"parent\" must name a bridge");
    for (auto option : {"limits.ingress", "limits.max"})
      if (auto rate = parse_bits(it.get(option)); rate && *rate > ingress_max)
        return it.bad("\"" + std::string{option} + "\" can be " + std::to_string(ingress_max / 1'000'000'000) +
                      "Gbit at most; without it there is no limit");
    for (auto option : {"limits.ingress", "limits.egress"})
      if (it.has(option) && it.has("limits.max"))
        return it.bad("\"limits.max\" excludes \"" + std::string{option} + '"');
    if (it.get("nictype") == "ipvlan") TRY(check_ipvlan(it));
    return check_vlan(it);
  }

  bool can_migrate(const config_map& nic) const override { return get(nic, "nictype") != "physical"; }
  bool is_passthrough(const config_map& nic) const override { return is_host_hardware(nic); }

  outcome<void> validate_for(const device_ref& it, schema::InstanceType type, const expansion&) const override {
    if (type == schema::InstanceType::CONTAINER || it.get("nictype") != "physical") return {};
    return it.forbid({"hwaddr", "mtu", "vlan"},
                     "cannot be set for a NIC that is passed through to a VM; set it in the guest");
  }

  outcome<void> add_to(const host_device& it, boot_plan& plan) const override {
    TRY(check_parent_unshared(it, plan.key));
    if (auto nic = nic_of(it); nic.kind != nic_kind::nested && !is_vm_hardware(it)) plan.nics.push_back(plan_of(nic));
    return {};
  }

  outcome<void> take_hardware(const host_device& it, boot_plan& plan) const override {
    if (is_vm_hardware(it))
      plan.pci.push_back(TRY(take_nic_for_vm(it, nic_of(it))));
    else if (it.get("nictype") == "sriov")
      TRY(take_function(it));
    return {};
  }

  outcome<void> prepare(const placed_device& it) const override { return it.named(prepare_nic(link_for(it))); }

  outcome<void> claim(const placed_device& it) const override {
    auto link = link_for(it);
    TRY(claim_nic(link));
    return settle_nic(link);
  }

  outcome<void> set_up_inside(const host_device& it) const override {
    const auto link = link_for(it);
    if (it.change.is_vm() || link.what != nic_kind::physical) return {};
    return it.named(record_interface_arrival(link, it.change.who.leader));
  }

  void release(const placed_device& it) const override {
    auto link = link_for(it);
    unsettle_nic(link);
    if (link.what == nic_kind::macvlan) remove_links({link}); // a VM's macvtap outlives it
    release_nic(link);
  }

  outcome<void> plug(const host_device& it) const override {
    auto link = link_for(it);
    if (link.what == nic_kind::nested) return {};
    TRY(check_parent_unshared(it, it.change.who.key));
    if (is_vm_hardware(it)) return it.named(it.driver().plug(it.change.who, TRY(take_nic_for_vm(it, nic_of(it)))));
    if (it.change.is_vm()) return plug_tap(it, link);
    if (link.what == nic_kind::sriov) link = TRY(take_function(it));
    auto done = plug_nic(link, it.change.who.leader);
    if (done && !it.change.repair) done = probe_neighbors(link);
    if (done) done = settle_nic(link);
    // A 404 would claim that the instance is missing.
    if (!done && done.error().code == fault::not_found) done.error().code = fault::invalid;
    return it.named(std::move(done));
  }

  outcome<void> unplug(const host_device& it) const override {
    auto link = link_for(it);
    if (link.what == nic_kind::nested) return {};
    if (is_vm_hardware(it)) return unplug_from_vm(it);
    if (link.what == nic_kind::sriov) return release_hardware(it);
    bool vm = it.change.is_vm();
    unsettle_nic(link);
    TRY(vm ? it.driver().unplug(it.change.who, plan_of(nic_of(it))) : unplug_nic(link, it.change.who.leader));
    if (vm) remove_links({link});
    release_nic(link);
    return {};
  }

  void unsettle(const placed_device& it) const override { unsettle_nic(link_for(it)); }
  outcome<void> settle(const placed_device& it) const override { return settle_nic(link_for(it)); }
};
constexpr nic_device the_nic_device{nic_kinds, nic_options};

} // namespace

const device_type& nic_type = the_nic_device;

outcome<void> prepare_routed_nics(boot_plan& plan, const host_change& change, bool probe) {
  for (auto& nic : plan.nics) {
    placed_device it{{nic.device, device_in(change.to, nic.device)}, change.to, change.table};
    TRY(it.named(prepare_routed(nic, link_for(it), probe)));
  }
  return {};
}

outcome<void> adjust_inner_ends(const host_change& change) {
  if (change.is_vm()) return {};
  for (auto& nic : nics_of(change.to)) {
    auto link = link_of(nic, change.table);
    if (nic.kind == nic_kind::bridged && nic.mtu > 0) TRY(set_veth_mtus(link, change.who.leader));
    TRY(adapt_to_datapath(link, change.who.leader));
  }
  return {};
}

outcome<void> make_taps(boot_plan& plan, const host_change& change) {
  if (!change.is_vm()) return {};
  for (auto& nic : plan.nics) {
    placed_device it{{nic.device, device_in(change.to, nic.device)}, change.to, change.table};
    TRY(it.named(add_tap(nic, link_for(it))));
  }
  return {};
}

void remove_links(const std::vector<nic_link>& links) {
  for (auto& link : links)
    if (link.has_host_end() || link.what == nic_kind::macvlan)
      static_cast<void>(remove_link(link.host_name, link.mark));
}

} // namespace troupe
