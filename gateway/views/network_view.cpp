#include "gateway/views/network_view.hpp"

#include "actors/config/instance_nics.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/members.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/resources/secrets.hpp"
#include "gateway/views/link_addresses.hpp"
#include "gateway/views/ovn_view.hpp"
#include "gateway/views/sys_files.hpp"
#include "messages/message_copy.hpp"
#include "messages/rights.hpp"
#include "net/links.hpp"
#include "net/network_service.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <optional>
#include <set>

namespace troupe {
namespace {

using names = std::optional<std::set<std::string>>; // none: all

message<schema::NetworkState> state_of(const link_facts& link, const std::vector<link_facts>& all, const names& shown) {
  return message<schema::NetworkState>::make([&](schema::NetworkState::Builder out) {
    out.setHwaddr(link.hwaddr);
    out.setMtu(link.mtu);
    out.setState(link.up ? "up" : "down");
    out.setType(link.type);
    fill_addresses(out, link);
    auto counters = out.initCounters();
    counters.setBytesReceived(link.counters.rx_bytes);
    counters.setBytesSent(link.counters.tx_bytes);
    counters.setPacketsReceived(link.counters.rx_packets);
    counters.setPacketsSent(link.counters.tx_packets);
    if (link.kind != "bridge") return;
    std::vector<std::string> ports;
    for (auto& other : all)
      if (other.master == link.name && (!shown || shown->count(other.name))) ports.push_back(other.name);
    auto bridge = out.initBridge();
    auto files = std::filesystem::path{"/sys/class/net"} / link.name / "bridge";
    bridge.setId(line_of(files / "bridge_id"));
    bridge.setStp(number_of(files / "stp_state") != 0);
    bridge.setForwardDelay(number_of(files / "forward_delay"));
    bridge.setVlanDefault(number_of(files / "default_pvid"));
    bridge.setVlanFiltering(number_of(files / "vlan_filtering") != 0);
    fill(bridge.initUpperDevices(static_cast<unsigned>(ports.size())), ports);
  });
}

message<schema::NetworkLease> to_message(const dhcp_lease& lease, const std::string& location) {
  constexpr const char* words[] = {"dynamic", "static", "gateway"};
  return message<schema::NetworkLease>::make([&](schema::NetworkLease::Builder l) {
    l.setHostname(lease.hostname);
    l.setHwaddr(lease.hwaddr);
    l.setAddress(lease.address);
    l.setType(words[static_cast<size_t>(lease.kind)]);
    l.setLocation(location);
  });
}

// What `fact` says of each card of the instances that somebody may see.
names of_cards(const services& with, const principal& who, std::string (*fact)(const nic_facts&)) {
  if (who.level == trust::full) return std::nullopt;
  std::set<std::string> out;
  auto records = with.db.read();
  records.scan(table::instances, "", [&](std::string_view key, std::string_view bytes) {
    auto slash = key.find('/');
    if (!who.may("can_view", {"instance", std::string{key.substr(0, slash)}, std::string{key.substr(slash + 1)}}))
      return true;
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      for (auto& nic : nics_of(expand(records, spec))) out.insert(fact(nic));
    });
    return true;
  });
  return out;
}

} // namespace

std::string link_of_network(const services& with, const network_id& id) {
  auto managed = find_network(with.db.read(), id);
  auto* driver = managed ? find_network_driver(managed->type) : nullptr;
  return driver == nullptr ? id.name : driver->link(*managed);
}

outcome<message<schema::NetworkState>> measure_network(const services& with, const network_id& id,
                                                       const principal& who) {
  if (auto network = ovn_network(with.db.read(), id)) return ovn_state(with, *network);
  auto links = list_links();
  if (!links) return tl::unexpected{links.error()};
  auto shown = link_of_network(with, id);
  auto at = std::find_if(links->begin(), links->end(), [&](auto& link) { return link.name == shown; });
  if (at == links->end()) return fail(fault::not_found, "Network interface " + shown + " not found on the host");
  bool all = who.may("can_view_unmanaged_networks", the_server());
  if (!all && shown != id.name) at->addresses.clear(); // the host's own
  return state_of(*at, *links, all ? names{} : of_cards(with, who, [](const nic_facts& nic) { return nic.host_name; }));
}

outcome<std::vector<message<schema::NetworkLease>>>
leases_of(const services& with, const message<schema::NetworkSpec>& network, const principal& who) {
  std::vector<message<schema::NetworkLease>> out;
  auto it = network.read([&](auto spec) { return to_network(with.db.read(), spec, with.dir.networks); });
  if (is_ovn(it)) return ovn_leases(with.db.read(), it, who);
  auto* driver = find_network_driver(it.type);
  if (driver == nullptr || driver->service() == nullptr) return out; // it gives out no addresses
  auto leases = driver->service()->leases(it);
  if (!leases) return tl::unexpected{leases.error()};
  auto shown = of_cards(with, who, [](const nic_facts& nic) { return lower(nic.hwaddr); }); // as leases have it
  for (auto& lease : *leases)
    if (!shown || lease.hwaddr.empty() || shown->count(lease.hwaddr))
      out.push_back(to_message(lease, own_name(with.db.read(), "none")));
  std::ranges::move(router_leases(with.db.read(), it, who), std::back_inserter(out));
  return out;
}

message<schema::NetworkSpec> shown_network(const principal& who, const std::string& project,
                                           const message<schema::NetworkSpec>& network) {
  auto out = network;
  network.read([&](schema::NetworkSpec::Reader spec) {
    read_as_seen_by(who, {"network", project, "/1.0/networks/" + text(spec.getName())}, spec,
                    [&](capnp::DynamicStruct::Reader shown) {
                      out = copy_of<schema::NetworkSpec>(shown.as<schema::NetworkSpec>());
                    });
  });
  return out;
}

bool shows_network(const snapshot& records, std::string_view project, std::string_view name) {
  auto home = home_of(records, project, feature::networks);
  return has_network(project_config(records, project), name,
                     records.get(table::networks, in_project(home, name)).has_value());
}

bool sees_network_at_home(const snapshot& records, const principal& who, const std::string& home,
                          std::string_view name) {
  return who.may("can_view", {"network", home, std::string{name}}) &&
         (who.level != trust::restricted || shows_network(records, home, name));
}

bool sees_host_links(const header& head) {
  return head.project == "default" && head.who.may("can_view_unmanaged_networks", the_server());
}

namespace {

host_link shown(const link_facts& link) {
  return {link.name, link.type == "loopback" ? "loopback"
                     : link.kind == "bridge" ? "bridge"
                     : link.kind == "vlan"   ? "vlan"
                     : link.kind == "bond"   ? "bond"
                                             : "physical"};
}

} // namespace

outcome<host_link> find_host_link(const std::string& name) {
  auto link = get_link(name);
  if (!link) return fail(fault::not_found, "Network not found");
  return shown(*link);
}

outcome<std::vector<host_link>> list_host_links(const snapshot& records, const header& head) {
  std::vector<host_link> out;
  if (!sees_host_links(head)) return out;
  auto links = list_links();
  if (!links) return tl::unexpected{links.error()};
  for (auto& link : *links) {
    bool ours = link.kind == "veth" || link.kind == "tun" || link.type == "unknown";
    if (!ours && !records.get(table::networks, in_project(head.project, link.name))) out.push_back(shown(link));
  }
  return out;
}

} // namespace troupe
