#include "actors/cloud/setup_validation.hpp"

#include "actors/cloud/control_plan.hpp"
#include "actors/cloud/disk_filter.hpp"
#include "actors/cloud/inventory.hpp"
#include "messages/config_key.hpp"
#include "net/ranges.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <set>

namespace troupe::cloud {
namespace {

using known_servers = std::vector<known_server>;

const component& component_of(const inventory& has, std::string_view name) {
  static const component unknown{"", "", "its release of Troupe does not report this"};
  auto at = std::ranges::find(has.components, name, &component::name);
  return at == has.components.end() ? unknown : *at;
}

const host_interface* find_interface(const inventory& has, const std::string& name) {
  auto at = std::ranges::find(has.interfaces, name, &host_interface::name);
  return at == has.interfaces.end() ? nullptr : &*at;
}

bool is_host_bridge(const host_interface* one) { return one && (one->kind == "bridge" || one->kind == "openvswitch"); }

/// Empty: the server has no address in that subnet.
std::string address_in(const inventory& has, const cidr& subnet) {
  for (auto& interface : has.interfaces)
    for (auto& text : interface.addresses)
      if (auto ip = parse_ip(text.substr(0, text.find('/'))); ip && contains(subnet, *ip)) return ip_text(*ip);
  return {};
}

bool has_gateway(const network_setup& network) {
  return network.type == "ovn" && !(network.ipv4_gateway + network.ipv6_gateway).empty();
}

bool needs_uplink(const cloud_spec& spec) {
  return spec.setup.network.type == "direct" || has_gateway(spec.setup.network) ||
         (spec.has_ovn() && std::ranges::any_of(spec.setup.servers, [](auto& one) { return !one.uplink.empty(); }));
}

// ---- the whole cloud

void validate_uplink_addresses(const network_setup& network, findings& into) {
  auto gateway = parse_cidr(network.ipv4_gateway, AF_INET);
  auto ranges = parse_ranges(network.ipv4_range, AF_INET);
  auto& problems = into.problems;
  if (network.ipv4_gateway.empty() && network.ipv6_gateway.empty())
    problems.emplace_back("The uplink needs an IPv4 or an IPv6 gateway");
  if (!network.ipv4_gateway.empty() && !gateway)
    problems.push_back("The IPv4 gateway \"" + network.ipv4_gateway + "\" is not like 192.0.2.1/24");
  if (!network.ipv6_gateway.empty() && !parse_cidr(network.ipv6_gateway, AF_INET6))
    problems.push_back("The IPv6 gateway \"" + network.ipv6_gateway + "\" is not like 2001:db8::1/64");
  if (network.ipv4_gateway.empty() != network.ipv4_range.empty())
    problems.emplace_back("The uplink needs both an IPv4 gateway and an IPv4 range, or neither");
  else if (!network.ipv4_range.empty() && !ranges)
    problems.push_back("The IPv4 range \"" + network.ipv4_range + "\" is not like 192.0.2.100-192.0.2.199");
  else if (gateway && ranges) {
    if (!std::ranges::all_of(*ranges,
                             [&](auto& it) { return contains(*gateway, it.first) && contains(*gateway, it.last); }))
      problems.push_back("The IPv4 range " + network.ipv4_range + " is outside of " + network.ipv4_gateway);
    if (contains(merged(*ranges), *parse_ip(ip_text(*gateway))))
      problems.push_back("The IPv4 range " + network.ipv4_range + " contains the gateway");
  }
  for (auto& server : words_of(network.dns_servers))
    if (!parse_ip(server)) problems.push_back("The DNS server \"" + server + "\" is not an IP address");
}

void design_network(cloud_spec& spec, const known_servers& servers, findings& into) {
  auto& network = spec.setup.network;
  bool has_uplink = std::ranges::any_of(servers, [](auto& one) { return !one.asked.uplink.empty(); });
  bool has_addresses =
      !(network.ipv4_gateway + network.ipv4_range + network.ipv6_gateway + network.dns_servers).empty();
  if (!has_word("ovn direct fan", network.type))
    return into.problems.push_back("The network type \"" + network.type + "\" is not ovn, direct or fan");
  if (auto vlan = parse_number<int>(network.vlan).value_or(0); !network.vlan.empty() && (vlan < 1 || vlan > 4094))
    into.problems.push_back("The VLAN \"" + network.vlan + "\" is not a number from 1 to 4094");
  if (spec.has_ovn() && has_uplink) validate_uplink_addresses(network, into);
  if (has_addresses && !(spec.has_ovn() && has_uplink))
    into.problems.emplace_back("Gateways, ranges and DNS servers need an OVN network with an uplink interface");
  if (!network.vlan.empty() && !has_uplink) into.problems.emplace_back("A VLAN needs an interface on each server");
  if (spec.has_ovn() && !has_uplink)
    into.notes.emplace_back("OVN has no uplink interface: instances reach the outside through NAT on the members");
  spec.userspace = spec.has_ovn() && !std::ranges::all_of(servers, [](auto& one) { return one.has.kernel_datapath; });
  if (spec.userspace)
    into.notes.emplace_back(
        "A server's kernel has no module openvswitch: OVN forwards in user space, which is much slower");
  auto& first = servers.front().asked.uplink;
  if (network.type == "direct" && std::ranges::all_of(servers, [&](auto& one) {
        return one.asked.uplink == first && is_host_bridge(find_interface(one.has, first));
      }))
    spec.host_bridge = first;
  else if (network.type == "direct")
    into.notes.emplace_back("The instances get macvlan NICs, through which they cannot reach their own host");
}

void design_storage(cloud_spec& spec, const assignments& planned, const known_servers& servers, findings& into) {
  std::vector<storage_host> hosts;
  for (auto& one : planned)
    if (!one.disks.empty()) hosts.push_back({"", one.disks.size()});
  spec.has_ceph = !hosts.empty();
  auto& ceph = spec.setup.ceph;
  if (!spec.has_ceph && (ceph.cephfs || !ceph.public_network.empty() || !ceph.internal_network.empty()))
    into.problems.emplace_back("CephFS and the networks of Ceph need at least one disk for Ceph");
  if (spec.has_ceph && hosts.size() < control_members_wanted)
    into.notes.push_back("Fewer than three servers have disks for Ceph, which keeps " +
                         std::to_string(layout_for(hosts, {}).replicas) +
                         " of three copies, and is not highly available");
  bool has_local = std::ranges::any_of(planned, [](auto& one) { return !one.local_disk.path.empty(); });
  if (!spec.has_ceph && !spec.setup.ceph_filters.empty())
    into.problems.emplace_back("The filters for Ceph find no usable disk");
  if (!has_local && !spec.setup.local_filters.empty())
    into.problems.emplace_back("The filters for the local pool find no usable disk");
  bool has_zfs = std::ranges::all_of(servers, [](auto& one) { return component_of(one.has, "zfs").problem.empty(); });
  spec.local_driver = has_local ? has_zfs ? "zfs" : "btrfs" : spec.has_ceph ? "" : "dir";
  if (spec.local_driver == "btrfs")
    into.notes.emplace_back("The local pool uses btrfs, because not all servers have ZFS");
  if (spec.local_driver == "dir")
    into.notes.emplace_back("No disk is chosen: the local pool is a directory of each server");
}

// ---- disks

bool is_taken(const server_setup& server, const inventory& has, const host_disk& disk) {
  return find_disk(has, server.local_disk.path) == &disk ||
         std::ranges::any_of(server.ceph_disks, [&](auto& one) { return find_disk(has, one.path) == &disk; });
}

// As in MicroCloud, a filter never selects a disk with partitions, even if it wipes.
bool may_select(const disk_filter& filter, const host_disk& disk) {
  auto contents = words_of(disk.contents);
  bool has_partitions = get(disk.properties, "partitions", "0") != "0" ||
                        std::ranges::any_of(contents, [](auto& type) { return has_word("gpt dos PMBR", type); });
  return disk.problem.empty() && (contents.empty() || (filter.wipe && !has_partitions));
}

void apply_filters(const std::vector<disk_filter>& filters, bool is_local, known_servers& servers, findings& into) {
  std::set<std::string> named; // these servers have chosen their disks themselves
  for (auto& [asked, has, is_member] : servers)
    if (is_local ? !asked.local_disk.path.empty() : !asked.ceph_disks.empty()) named.insert(asked.name);
  for (auto& filter : filters) {
    auto matcher = disk_matcher::parse(filter.find);
    if (!matcher) return into.problems.push_back("Invalid disk filter " + matcher.error().message);
    uint32_t found = 0;
    for (auto& [asked, has, is_member] : servers)
      for (auto& disk : has.disks) {
        if (named.contains(asked.name) || (is_local && !asked.local_disk.path.empty())) break;
        if (is_taken(asked, has, disk) || !may_select(filter, disk) || !matcher->matches(disk)) continue;
        (is_local ? asked.local_disk : asked.ceph_disks.emplace_back()) = {disk.path, filter.wipe, filter.encrypt,
                                                                           filter.device_class};
        ++found;
      }
    if (found < filter.find_min || (filter.find_max > 0 && found > filter.find_max))
      into.problems.push_back("The filter \"" + filter.find + "\" finds " + std::to_string(found) +
                              " usable disks on all servers, which is outside of its find_min and find_max");
  }
}

/// Whether one is the other, or a partition of it.
bool overlaps(const host_disk& a, const host_disk& b) {
  auto is_part = [](const host_disk& part, const host_disk& whole) {
    auto rest = part.path.starts_with(whole.path) ? part.path.substr(whole.path.size()) : "";
    return get(part.properties, "type") == "part" && !rest.empty() &&
           (std::isdigit(static_cast<unsigned char>(whole.path.back()))
                ? rest[0] == 'p'
                : std::isdigit(static_cast<unsigned char>(rest[0])) != 0);
  };
  return &a == &b || is_part(a, b) || is_part(b, a);
}

void plan_disks(assignment& out, const known_server& server, findings& into) {
  std::vector<const host_disk*> used;
  auto take = [&](const disk_choice& asked, const char* use) {
    if (auto* disk = find_disk(server.has, asked.path)) {
      if (std::ranges::any_of(used, [&](auto* other) { return overlaps(*disk, *other); }))
        into.problems.push_back(out.server + ": The disk " + asked.path + " is named twice");
      used.push_back(disk);
    }
    return plan_disk(server.has, asked, use, into);
  };
  if (!server.asked.local_disk.path.empty()) out.local_disk = take(server.asked.local_disk, "the local pool");
  for (auto& asked : server.asked.ceph_disks) out.disks.push_back(take(asked, "Ceph"));
}

// ---- one server

class server_check {
public:
  server_check(const cloud_spec& spec, const known_server& server, assignment& out, findings& into)
      : spec_{spec}, asked_{server.asked}, has_{server.has}, out_{out}, into_{into} {}

  void joining(const inventory& reference) {
    if (!has_.join_refusal.empty()) problem(has_.join_refusal);
    if (has_.version != reference.version)
      problem("It has Troupe " + has_.version + ", and " + reference.name + " has " + reference.version);
    if (!has_.replaced.empty())
      into_.notes.push_back(asked_.name + ": Joining deletes its " + joined(has_.replaced, ", "));
  }

  void components(const inventory& reference) {
    if (spec_.has_ceph) need("ceph", "Ceph", reference, 1);
    if (spec_.has_cephfs()) need("cephfs", "CephFS", reference, 0);
    if (spec_.has_ovn()) need("ovn", "OVN", reference, 2);
    if (has_word("zfs btrfs", spec_.local_driver)) need(spec_.local_driver, "the local pool", reference, 0);
    if (const auto& clock = component_of(has_, "clock");
        spec_.has_ceph && !clock.name.empty() && !clock.problem.empty())
      into_.notes.push_back(asked_.name + ": Its clock " + clock.problem +
                            ", and Ceph needs clocks within 0.05 s; install chrony");
    need("busybox", "the test instance", reference, 0);
    if (spec_.has_ovn() && !spec_.userspace && !has_.kernel_datapath) problem("The kernel has no module openvswitch");
  }

  /// `has_pools`: it has created them when it joined.
  void disks(bool has_pools) {
    bool needs_local = has_word("zfs btrfs", spec_.local_driver);
    if (needs_local == out_.local_disk.path.empty() && !has_pools)
      problem(needs_local ? "It needs a disk for the local pool, as the other servers have"
                          : "The cloud has no local pool on disks");
    if (!spec_.has_ceph && !out_.disks.empty()) problem("The cloud has no Ceph");
  }

  void addresses() {
    auto& ceph = spec_.setup.ceph;
    out_.ceph_address = ceph.public_network.empty() ? own_address(out_.host()) : address_of(ceph.public_network);
    if (!ceph.internal_network.empty()) address_of(ceph.internal_network);
    out_.underlay = asked_.underlay.empty() ? out_.host() : own_address(asked_.underlay);
    auto in_range = [&](auto& text) {
      auto ip = parse_ip(text.substr(0, text.find('/')));
      return ip && contains(address_list_of(words_of(spec_.setup.network.ipv4_range)), *ip);
    };
    for (auto& interface : has_.interfaces)
      if (auto at = std::ranges::find_if(interface.addresses, in_range); at != interface.addresses.end())
        problem("Its address " + *at + " is in the IPv4 range of the uplink");
  }

  void uplink(bool is_needed) {
    auto& network = spec_.setup.network;
    auto* found = find_interface(has_, asked_.uplink);
    auto named = "The interface " + asked_.uplink + ' ';
    if (asked_.uplink.empty() || !is_needed) {
      if (is_needed) problem("It needs an interface for the network");
      if (!asked_.uplink.empty()) problem("The cloud's network takes no interface");
    } else if (!found || !found->problem.empty()) {
      problem(named + (found ? found->problem : "does not exist"));
    } else if (!spec_.host_bridge.empty() && (found->name != spec_.host_bridge || !is_host_bridge(found))) {
      problem("It needs the bridge " + spec_.host_bridge + ", as the other servers have");
    } else if (spec_.has_ovn() && network.vlan.empty() && !is_host_bridge(found) && !found->addresses.empty()) {
      problem(named + "would lose its address " + found->addresses.front() +
              "; use a VLAN on it, a bridge, or no uplink");
    } else if (!found->carrier) {
      into_.notes.push_back(asked_.name + ": " + named + "is down or has no carrier");
    }
  }

private:
  void problem(const std::string& text) { into_.problems.push_back(asked_.name + ": " + text); }

  /// `parts`: how many numbers of the version must be those of the reference.
  void need(const std::string& name, const std::string& title, const inventory& reference, size_t parts) {
    auto &own = component_of(has_, name), &other = component_of(reference, name);
    if (!own.problem.empty()) return problem("Cannot run " + title + ": " + own.problem);
    auto release = [&](const std::string& version) {
      auto numbers = split(version, '.');
      numbers.resize(std::min(parts, numbers.size()));
      return joined(numbers, ".");
    };
    if (!other.version.empty() && release(own.version) != release(other.version))
      problem("It has " + title + ' ' + own.version + ", and " + reference.name + " has " + other.version);
  }

  std::string own_address(const std::string& text) {
    auto ip = parse_ip(text);
    if (!ip || address_in(has_, *ip).empty()) problem("It does not have the address " + text);
    return ip ? ip_text(*ip) : text;
  }

  std::string address_of(const std::string& text) {
    auto subnet = parse_cidr(text);
    auto found = subnet ? address_in(has_, *subnet) : "";
    if (found.empty())
      problem(subnet ? "It has no address in " + text : '"' + text + "\" is not a subnet like 10.0.1.0/24");
    return found;
  }

  const cloud_spec& spec_;
  const server_setup& asked_;
  const inventory& has_;
  assignment& out_;
  findings& into_;
};

} // namespace

assigned_disk plan_disk(const inventory& has, const disk_choice& asked, const std::string& use, findings& into) {
  auto* disk = find_disk(has, asked.path);
  auto named = has.name + ": The disk " + asked.path + ' ';
  if (!disk || !disk->problem.empty()) {
    into.problems.push_back(named + (disk ? disk->problem : "does not exist"));
    return {make_uuid_v4(), asked.path};
  }
  if (auto why = use == "Ceph" ? component_of(has, "encryption").problem : "only disks for Ceph can";
      asked.encrypt && !why.empty())
    into.problems.push_back(named + "cannot be encrypted: " + why);
  if (asked.device_class.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-") != std::string::npos)
    into.problems.push_back(named + "needs a class of lower-case letters and digits, such as hdd, ssd or nvme");
  if (!disk->contents.empty() && !asked.wipe)
    into.problems.push_back(
        named + "holds data (" + disk->contents + "); name it for wiping, or choose another" +
        (get(disk->properties, "osd_uuid").empty() ? "" : ". A reinstalled member keeps its OSDs with --keep-disks"));
  auto size = " (" + std::to_string(disk->size >> 30) + " GiB) ";
  into.notes.push_back(has.name + ": " + asked.path + size +
                       (disk->contents.empty() ? "is used for " : "is WIPED of " + disk->contents + ", and used for ") +
                       use + (asked.encrypt ? ", encrypted" : ""));
  auto stable = std::ranges::find_if(disk->aliases, [](auto& path) { return path.starts_with("/dev/disk/by-id/"); });
  return {make_uuid_v4(),       stable == disk->aliases.end() ? asked.path : *stable,
          disk->identity,       asked.wipe,
          disk_state::creating, asked.encrypt,
          asked.device_class};
}

void design_cloud(cloud_spec& spec, const known_servers& servers, findings& into) {
  design_network(spec, servers, into);
  if (servers.size() < control_members_wanted)
    into.notes.emplace_back("A cloud of fewer than three servers is not highly available");
}

assignments plan_servers(cloud_spec& spec, const cloud_setup& asked, const known_servers& servers,
                         const inventory& reference, bool is_new, findings& into) {
  auto chosen = servers;
  apply_filters(asked.local_filters, true, chosen, into);
  apply_filters(asked.ceph_filters, false, chosen, into);
  assignments out;
  for (auto& one : chosen) {
    one.has.name = one.asked.name;
    out.push_back({.server = one.asked.name,
                   .address = one.asked.address,
                   .uplink = one.asked.uplink,
                   .was_member = one.is_member,
                   .https_address = one.has.https_address});
    plan_disks(out.back(), one, into);
  }
  if (is_new) design_storage(spec, out, chosen, into);
  for (size_t i = 0; i < out.size(); ++i) {
    server_check check{spec, chosen[i], out[i], into};
    if (!chosen[i].is_member) check.joining(reference);
    check.components(reference);
    check.disks(chosen[i].is_member && !is_new);
    check.addresses();
    check.uplink(needs_uplink(spec));
  }
  return out;
}

void choose_uplinks(const network_setup& network, known_servers& servers, findings& into) {
  for (auto& [asked, has, is_member] : servers) {
    const host_interface* best = nullptr;
    for (const auto& one : has.interfaces)
      if (one.problem.empty() && one.addresses.empty() && (!best || (one.carrier && !best->carrier))) best = &one;
    if (!best || !asked.uplink.empty() || !has_gateway(network)) continue;
    asked.uplink = best->name;
    into.notes.push_back(asked.name + ": The free interface " + best->name + " is used for the uplink");
  }
}

assignments plan_service_on(cloud_spec& spec, const change_request& asked, known_servers servers, findings& into) {
  bool is_ceph = asked.service == "ceph", is_ovn = asked.service == "ovn";
  if (is_ceph) apply_filters(asked.setup.ceph_filters, false, servers, into);
  if (is_ovn) choose_uplinks(spec.setup.network, servers, into);
  if (is_ovn) design_network(spec, servers, into);
  assignments out;
  for (const auto& one : servers) {
    server_check check{spec, one,
                       out.emplace_back(assignment{
                           .server = one.asked.name, .address = one.asked.address, .uplink = one.asked.uplink}),
                       into};
    if (is_ceph) plan_disks(out.back(), one, into);
    check.components(servers.front().has);
    if (is_ceph || is_ovn) check.addresses();
    if (is_ovn) check.uplink(needs_uplink(spec));
  }
  auto hosts = static_cast<size_t>(std::ranges::count_if(out, [](auto& one) { return !one.disks.empty(); }));
  if (is_ceph && hosts == 0) into.problems.emplace_back("Ceph needs at least one disk");
  if (is_ceph && hosts < control_members_wanted)
    into.notes.emplace_back("Fewer than three servers have disks for Ceph, which is not highly available");
  return out;
}

void add_service(cloud_spec& spec, const change_request& asked) {
  spec.adding = asked.service;
  spec.setup.skip_gateway_test |= asked.setup.skip_gateway_test;
  if (asked.service == "ovn") {
    spec.setup.network = asked.setup.network;
    spec.setup.network.type = "ovn";
    spec.setup.servers = asked.setup.servers;
    spec.host_bridge.clear();
    return;
  }
  if (asked.service == "ceph") spec.setup.ceph = asked.setup.ceph;
  spec.has_ceph = true;
  spec.setup.ceph.cephfs = asked.service == "cephfs";
}

} // namespace troupe::cloud
