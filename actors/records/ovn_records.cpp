#include "actors/records/ovn_records.hpp"

#include "actors/records/ended_peers.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

std::string ovn_owner(const snapshot& records) {
  return std::string{records.get(table::ovn, ovn_owner_key).value_or("")};
}

uint64_t ovn_revision(const snapshot& records, const network_id& network) {
  return parse_number<uint64_t>(records.get(table::ovn, ovn_key("revision", network)).value_or("")).value_or(0);
}

// It is at least the time, so that it also rises after a network was deleted and created again.
uint64_t raise_ovn_revision(batch& into, const snapshot& records, const network_id& network) {
  auto next = std::max(ovn_revision(records, network) + 1, static_cast<uint64_t>(now_ns() / 1000));
  into.conditions.push_back(unchanged(records, table::ovn, ovn_key("revision", network)));
  into.writes.push_back({table::ovn, ovn_key("revision", network), std::to_string(next)});
  return next;
}

ovn_port ovn_port::from_bytes(std::string_view bytes) {
  return message<schema::OvnPort>::from_bytes(bytes).read([](schema::OvnPort::Reader from) {
    auto place_of = [](auto it) { return place{it.getMember(), text(it.getHostName())}; };
    return ovn_port{text(from.getHwaddr()),    cidrs_of(to_vector(from.getAddresses())),
                    to_map(from.getOptions()), from.getActive(),
                    place_of(from.getBound()), place_of(from.getArriving())};
  });
}

std::string ovn_port::bytes() const {
  auto record = message<schema::OvnPort>::make([&](schema::OvnPort::Builder to) {
    auto set_place = [](auto into, const place& it) {
      into.setMember(it.member);
      into.setHostName(it.host_name);
    };
    to.setHwaddr(hwaddr);
    auto texts = to.initAddresses(static_cast<unsigned>(addresses.size()));
    for (unsigned i = 0; i < texts.size(); ++i) texts.set(i, ip_text(addresses[i]));
    fill(to.initOptions(static_cast<unsigned>(options.size())), options);
    to.setActive(active);
    set_place(to.initBound(), bound);
    set_place(to.initArriving(), arriving);
  });
  return std::string{record.bytes()};
}

const ovn_port::place* ovn_port::place_on(member_id member) const {
  if (!active) return nullptr;
  return bound.member == member ? &bound : arriving.member == member ? &arriving : nullptr;
}

std::vector<cidr> ovn_port::routes(bool external) const {
  std::vector<cidr> out;
  for (int family : ip_families)
    std::ranges::copy(
        cidrs_of(words_of(get(options, family_word(family) + (external ? ".routes.external" : ".routes")))),
        std::back_inserter(out));
  return out;
}

ovn_ports ports_of(const snapshot& records, const network_id& network, std::string_view nic_prefix) {
  ovn_ports out;
  auto prefix = ovn_key("port", network);
  records.scan(table::ovn, prefix + std::string{nic_prefix}, [&](std::string_view key, std::string_view bytes) {
    out.emplace_hint(out.end(), key.substr(prefix.size()), ovn_port::from_bytes(bytes));
    return true;
  });
  return out;
}

ovn_chassis chassis_of(const snapshot& records, member_id member) {
  auto record = load<schema::OvnChassis>(records, table::ovn, ovn_chassis_prefix + location_of_member(member));
  if (member == 0 || !record) return {};
  return record->read([](auto it) { return ovn_chassis{text(it.getName()), to_vector(it.getUplinks())}; });
}

write put_chassis(member_id member, const ovn_chassis& chassis) {
  return put(table::ovn, ovn_chassis_prefix + location_of_member(member),
             message<schema::OvnChassis>::make([&](schema::OvnChassis::Builder to) {
               to.setName(chassis.name);
               fill(to.initUplinks(static_cast<unsigned>(chassis.uplinks.size())), chassis.uplinks);
             }));
}

std::optional<managed_network> shared_network(const snapshot& records, const network_id& id) {
  auto record = load<schema::NetworkSpec>(records, table::networks, id.key());
  if (!record) return std::nullopt;
  return record->read([&](auto spec) { return to_network(records, spec); });
}

std::optional<managed_network> ovn_network(const snapshot& records, const network_id& id) {
  auto out = shared_network(records, id);
  return out && is_ovn(*out) ? out : std::nullopt;
}

std::vector<managed_network> ovn_networks_in(const snapshot& records, std::string_view project) {
  std::vector<managed_network> out;
  records.scan(table::networks, project.empty() ? "" : in_project(project, ""),
               [&](std::string_view, std::string_view bytes) {
                 message<schema::NetworkSpec>::from_bytes(bytes).read([&](schema::NetworkSpec::Reader spec) {
                   if (spec.getType() == "ovn") out.push_back(to_network(records, spec));
                 });
                 return true;
               });
  return out;
}

std::optional<managed_network> uplink_of(const snapshot& records, const managed_network& network) {
  auto name = uplink_name(network);
  return name.empty() ? std::nullopt : shared_network(records, {"default", name});
}

std::vector<managed_network> networks_with_uplink(const snapshot& records, std::string_view uplink) {
  std::vector<managed_network> out;
  auto visit = [&](std::string_view, std::string_view bytes) {
    auto network =
        message<schema::NetworkSpec>::from_bytes(bytes).read([&](auto spec) { return to_network(records, spec); });
    if (is_ovn(network) && uplink_name(network) == uplink) out.push_back(std::move(network));
    return true;
  };
  scan_possible_users(records, table::networks, {table::networks, in_project("default", uplink)}, visit);
  return out;
}

std::map<std::string, network_id> peer_targets(const snapshot& records, const network_id& network) {
  std::map<std::string, network_id> out;
  records.scan(network_tables().peers, network.key() + '/', [&](std::string_view key, std::string_view bytes) {
    if (has_peer_ended(records, key)) return true;
    message<schema::NetworkPeer>::from_bytes(bytes).read([&](schema::NetworkPeer::Reader peer) {
      out.emplace(text(peer.getName()), network_id{text(peer.getTargetProject()), text(peer.getTargetNetwork())});
    });
    return true;
  });
  return out;
}

bool accepts_peer(const snapshot& records, const network_id& target, const network_id& network) {
  return std::ranges::any_of(peer_targets(records, target), [&](auto& peer) { return peer.second == network; });
}

std::vector<managed_network> peered_networks(const snapshot& records, const network_id& network) {
  std::vector<managed_network> out;
  for (auto& [name, target] : peer_targets(records, network))
    if (auto other = accepts_peer(records, target, network) ? ovn_network(records, target) : std::nullopt)
      out.push_back(std::move(*other));
  return out;
}

void erase_ovn_records(batch& into, const snapshot& records, const network_id& network) {
  for (auto* kind : {"port", "revision", "health"}) erase_all(into, records, table::ovn, ovn_key(kind, network));
}

void rename_ovn_ports(batch& into, const snapshot& records, const std::string& from, const std::string& to) {
  for (auto& network : ovn_networks_in(records, home_of(records, network_id::of_key(from).project, feature::networks)))
    for (auto [nic, port] : ports_of(records, network.id(), from + '/')) {
      auto old_key = ovn_key("port", network.id(), nic);
      port.active = false; // the stop may not have been recorded yet
      port.arriving = {};
      into.conditions.push_back(unchanged(records, table::ovn, old_key));
      into.writes.push_back(erase(table::ovn, old_key));
      if (home_of(records, network_id::of_key(to).project, feature::networks) == network.project)
        into.writes.push_back({table::ovn, ovn_key("port", network.id(), to + nic.substr(from.size())), port.bytes()});
    }
}

} // namespace troupe
