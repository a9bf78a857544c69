#include "actors/records/members.hpp"

#include "actors/records/lifecycle_event.hpp"

#include <charconv>

namespace troupe {
namespace {

constexpr std::string_view first_location = "none"; // clients know this word from servers that are in no cluster

member_id parse_member_id(std::string_view digits) {
  member_id out = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), out);
  return out;
}

member_facts read_member(std::string_view bytes) {
  auto record = member_record::from_bytes(bytes);
  return record.read([&](schema::MemberSpec::Reader m) {
    return member_facts{m.getId(),
                        text(m.getName()),
                        text(m.getAddress()),
                        text(m.getFingerprint()),
                        m.getState(),
                        m.getOfflineSince() == 0,
                        record,
                        m.getWitness()};
  });
}

// A server that is joining has no table of members yet.
std::string name_among_peers(const snapshot& records, member_id id) {
  auto peers = load<schema::Peers>(records, table::meta, peers_key).value_or(message<schema::Peers>{});
  return peers.read([&](schema::Peers::Reader all) {
    for (auto one : all.getMembers())
      if (one.getId() == id) return text(one.getName());
    return std::string{};
  });
}

} // namespace

member_id own_member(const snapshot& records) {
  return parse_member_id(records.get(table::meta, own_member_key).value_or(""));
}

std::string location_of_member(member_id id) {
  return id <= first_member ? std::string{first_location} : std::to_string(id);
}

member_id member_at(std::string_view location) { return std::max(first_member, parse_member_id(location)); }

std::string own_location(const snapshot& records) { return location_of_member(own_member(records)); }

std::string shown_location(const snapshot& records, std::string_view location) {
  auto record = load<schema::MemberSpec>(records, table::members, location.empty() ? first_location : location);
  return record ? record->read([](auto m) { return text(m.getName()); }) : std::string{location};
}

std::string own_name(const snapshot& records, const std::string& host_name) {
  auto self = own_member(records);
  if (self == 0) return host_name;
  auto found = find_member(records, self);
  return found ? found->name : name_among_peers(records, self);
}

std::optional<member_facts> find_member(const snapshot& records, member_id id) {
  auto bytes = id == 0 ? std::nullopt : records.get(table::members, location_of_member(id));
  return bytes ? std::optional{read_member(*bytes)} : std::nullopt;
}

outcome<member_facts> member_named(const snapshot& records, std::string_view name) {
  if (auto good = check_clustered(records); !good) return tl::unexpected{good.error()};
  for (auto& one : all_members(records))
    if (one.name == name) return std::move(one);
  return fail(fault::not_found, "Cluster member \"" + std::string{name} + "\" not found");
}

std::vector<member_facts> all_members(const snapshot& records) {
  std::vector<member_facts> out;
  records.scan(table::members, "", [&](std::string_view, std::string_view bytes) {
    out.push_back(read_member(bytes));
    return true;
  });
  std::sort(out.begin(), out.end(), [](auto& a, auto& b) { return a.id < b.id; });
  return out;
}

outcome<void> check_clustered(const snapshot& records) {
  return is_clustered(records) ? outcome<void>{} : fail(fault::invalid, "This server is not part of a cluster");
}

std::string member_url(std::string_view name) { return "/1.0/cluster/members/" + std::string{name}; }

message<schema::Event> member_event(header head, std::string_view name, std::string_view action,
                                    const config_map& context) {
  head.project.clear();
  return lifecycle_event(head, "cluster-member", name, action, member_url(name), context);
}

std::string cluster_certificate(const snapshot& records) {
  auto pair = load<schema::KeyPair>(records, table::cluster_facts, cluster_pair_key);
  return pair ? pair->read([](auto p) { return text(p.getCertificate()); }) : std::string{};
}

} // namespace troupe
