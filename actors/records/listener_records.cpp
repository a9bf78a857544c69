#include "actors/records/listener_records.hpp"

#include "actors/records/members.hpp"
#include "actors/records/network_status.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/records.hpp"
#include "net/bridge/fan.hpp"

namespace troupe {
namespace {

using addresses_by_device = std::map<std::string, std::vector<cidr>>;
using addresses_by_instance = std::map<std::string, addresses_by_device>; // by PROJECT/NAME

// By the interfaces' names in the guest, so that a NIC that is added later, as eth1, takes no traffic from eth0.
std::optional<cidr> first_address(const snapshot& records, const std::string& instance, const addresses_by_device& nics,
                                  int family) {
  auto spec = nics.size() > 1 ? load<schema::InstanceSpec>(records, table::instances, instance) : std::nullopt;
  auto effective = spec ? spec->read([&](auto s) { return expand(records, s); }) : expansion{};
  std::multimap<std::string, cidr> by_name;
  for (const auto& [device, addresses] : nics) {
    std::string name{
        get(effective.devices[device], "name", get(effective.config, "volatile." + device + ".name", device))};
    for (const auto& address : addresses)
      if (address.family == family) by_name.emplace(name, address);
  }
  return by_name.empty() ? std::nullopt : std::optional{by_name.begin()->second};
}

addresses_by_instance addresses_on(const snapshot& records, const network_id& id, member_id listening) {
  addresses_by_instance out;
  for (const auto& [nic, port] : ports_of(records, id))
    out[instance_of_nic(nic)][nic.substr(instance_of_nic(nic).size() + 1)] = port.addresses;
  auto add_of = [&](member_id member) {
    auto add = [&](const std::string& nic, std::string_view bytes) {
      message<schema::NetworkName>::from_bytes(bytes).read([&](schema::NetworkName::Reader name) {
        auto key = in_project(view(name.getProject()), view(name.getInstance()));
        auto spec = load<schema::InstanceSpec>(records, table::instances, key); // a lost member's report is stale
        if (!spec || spec->read([](auto s) { return member_at(view(s.getLocation())); }) != member) return;
        auto device = nic.substr(instance_key(view(name.getProject()), view(name.getInstance())).size() + 1);
        for (auto text : name.getAddresses())
          if (auto address = parse_ip(view(text))) out[key][device].push_back(*address);
      });
    };
    member == own_number(records) ? each_own_status(records, id, status_kind::name, add)
                                  : each_reported_status(records, member, id, status_kind::name, add);
  };
  add_of(listening);
  if (auto network = find_network(records, id); network && is_fan(network->config))
    for (const auto& member : all_members(records))
      if (member.id != listening) add_of(member.id);
  return out;
}

} // namespace

outcome<address_listener> parse_listener(table where, std::string_view bytes) {
  return where == network_tables().forwards
             ? message<schema::NetworkForward>::from_bytes(bytes).read(parse_forward)
             : message<schema::NetworkLoadBalancer>::from_bytes(bytes).read(parse_load_balancer);
}

std::vector<address_listener> listeners_of(const snapshot& records, const network_id& id) {
  std::vector<address_listener> out;
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    records.scan(where, id.key() + '/', [&](std::string_view, std::string_view bytes) {
      if (auto listener = parse_listener(where, bytes)) out.push_back(std::move(*listener));
      return true;
    });
  return out;
}

void resolve_targets(const snapshot& records, const network_id& id, uint32_t member,
                     std::span<address_listener> listeners) {
  std::optional<addresses_by_instance> known;
  for (auto& listener : listeners)
    listener.resolve([&](const std::string& instance) -> std::optional<cidr> {
      if (!known) known = addresses_on(records, id, member);
      auto key = instance.find('/') == std::string::npos ? in_project(id.project, instance) : instance;
      return first_address(records, key, (*known)[key], listener.address.family);
    });
}

bool has_named_targets(const snapshot& records, const network_id& id) {
  for (const auto& listener : listeners_of(records, id))
    for (const auto& target : listener.targets())
      if (!target.instance.empty()) return true;
  return false;
}

std::set<std::string> target_addresses(const snapshot& records, const network_id& id) {
  std::set<std::string> out;
  for (const auto& listener : listeners_of(records, id))
    for (const auto& target : listener.targets())
      if (target.instance.empty()) out.insert(ip_text(target.address));
  return out;
}

outcome<void> check_not_targeted(const snapshot& records, const std::string& project) {
  for (const auto& key : keys_of(records, table::networks, "default/"))
    for (const auto& listener : listeners_of(records, network_id::of_key(key)))
      for (const auto& target : listener.targets())
        if (target.instance.starts_with(project + '/'))
          return fail(fault::in_use, "The listen address " + ip_text(listener.address) + " of network " +
                                         network_id::of_key(key).name + " has the target " + target.instance +
                                         "; remove that first");
  return {};
}

} // namespace troupe
