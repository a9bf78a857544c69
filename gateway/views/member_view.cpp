#include "gateway/views/member_view.hpp"

#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/pools.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/volume_view.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>
#include <sys/sysinfo.h>

namespace troupe {
namespace {

// By member_state.
constexpr std::pair<const char*, const char*> member_words[] = {
    {"Joining", "Receiving the cluster's database"},
    {"Online", "Fully operational"},
    {"Evacuating",
     "Its instances are being moved or stopped; after a failure or a cancellation, evacuate or restore it"},
    {"Evacuated", "Unavailable due to maintenance"},
    {"Restoring", "Its instances are being moved back; after a failure or a cancellation, restore it again"},
    {"Leaving", "Being removed from the cluster"},
};

std::pair<std::string, std::string> status_of_member(const snapshot& records, const member_facts& member,
                                                     const cluster_view::standing& now) {
  if (now.leader == 0 && member.id == now.self) return {"Blocked", "Does not reach a majority of the voters"};
  if (is_shut_out(records, member.fingerprint))
    return {"Offline", "Excluded by a quorum recovery or an interrupted removal; remove it with --force"};
  if (auto since = member.record.read([](auto m) { return m.getOfflineSince(); }))
    return {"Offline", "No heartbeat since " + to_rfc3339(since / second_ns * second_ns)};
  if (now.leader == 0 || static_cast<size_t>(member.state) >= std::size(member_words))
    return {"Unknown", "The member that was asked does not know the state"};
  return member_words[static_cast<size_t>(member.state)];
}

std::vector<std::string> roles_of_member(member_id id, const cluster_view::standing& now,
                                         const std::vector<member_id>& standby) {
  if (id == now.leader) return {"database-leader", "database"};
  if (now.votes.contains(id) && now.votes.at(id)) return {"database"};
  if (std::count(standby.begin(), standby.end(), id) > 0) return {"database-standby"};
  return {};
}

template <class Schema>
void list_member_keys(std::vector<std::array<std::string, 3>>& into, const snapshot& records, table where,
                      const char* entity) {
  for (auto& record : load_by_age<Schema>(records, own_table(where), ""))
    for (auto& [key, value] : member_keys(where, config_in(record)))
      if (!key.starts_with("volatile."))
        into.push_back({entity, record.read([](auto r) { return text(r.getName()); }), key});
}

} // namespace

message<schema::Cluster> show_cluster(const snapshot& records) {
  std::vector<std::array<std::string, 3>> keys;
  list_member_keys<schema::PoolSpec>(keys, records, table::pools, "storage-pool");
  list_member_keys<schema::NetworkSpec>(keys, records, table::networks, "network");
  return message<schema::Cluster>::make([&](schema::Cluster::Builder c) {
    c.setServerName(own_name(records, {}));
    c.setEnabled(is_clustered(records));
    auto list = c.initMemberConfig(static_cast<unsigned>(keys.size()));
    for (unsigned i = 0; auto& [entity, name, key] : keys) {
      list[i].setEntity(entity);
      list[i].setName(name);
      list[i].setKey(key);
      list[i++].setDescription('"' + key + "\" property for " + (entity == "network" ? "network" : "storage pool") +
                               " \"" + name + '"');
    }
  });
}

std::vector<message<schema::ClusterMember>> show_members(const services& with, const snapshot& records) {
  auto now = with.cluster->now();
  auto standby = next_voters(duty_facts_of(records, now));
  standby.resize(std::min(standby.size(), static_cast<size_t>(server_number(records, "cluster.max_standby"))));
  std::vector<message<schema::ClusterMember>> out;
  for (auto& one : all_members(records))
    out.push_back(message<schema::ClusterMember>::make([&](schema::ClusterMember::Builder shown) {
      auto [status, sentence] = status_of_member(records, one, now);
      auto roles = roles_of_member(one.id, now, standby);
      shown.setServerName(one.name);
      shown.setUrl("https://" + address_of(records, one.id, one.address));
      shown.setDatabase(!roles.empty());
      if (one.is_witness) roles.emplace_back("witness");
      if (one.record.read([](auto m) { return m.getOvnChassis(); })) roles.emplace_back("ovn-chassis");
      shown.setStatus(status);
      shown.setMessage(sentence);
      fill(shown.initRoles(static_cast<unsigned>(roles.size())), roles);
      one.record.read([&](schema::MemberSpec::Reader m) {
        shown.setArchitecture(m.getArchitecture());
        shown.setFailureDomain(m.getFailureDomain());
        shown.setDescription(m.getDescription());
        shown.setConfig(m.getConfig());
        shown.setGroups(m.getGroups());
        shown.setVersion(m.getVersion());
      });
    }));
  return out;
}

std::string own_state_json(const services& with) {
  struct sysinfo host {};
  sysinfo(&host);
  std::array<double, 3> load{};
  getloadavg(load.data(), load.size());
  auto bytes = [&](uint64_t units) { return units * host.mem_unit; };
  nlohmann::json out{{"sysinfo",
                      {{"uptime", host.uptime},
                       {"load_averages", load},
                       {"total_ram", bytes(host.totalram)},
                       {"free_ram", bytes(host.freeram)},
                       {"shared_ram", bytes(host.sharedram)},
                       {"buffered_ram", bytes(host.bufferram)},
                       {"total_swap", bytes(host.totalswap)},
                       {"free_swap", bytes(host.freeswap)},
                       {"processes", host.procs},
                       {"logical_cpus", get_nprocs()}}},
                     {"storage_pools", nlohmann::json::object()}};
  for (auto keys = keys_of(with.db.read(), table::own_pools); auto& name : keys)
    if (auto space =
            driver_of_pool(with, name).and_then([](const driver_ptr& driver) { return measure_pool(*driver); }))
      out["storage_pools"][name] = parse_json(to_json(*space));
  return dump_json(out);
}

void write_presence(std::string& out, const snapshot& records, const record_key& thing, bool is_available) {
  bool is_made = records.get(thing.first, thing.second).has_value(), is_missed = false;
  std::vector<std::string> locations;
  if (!is_clustered(records)) locations.push_back(own_location(records));
  for (auto& one : all_members(records)) {
    bool has =
        is_made ? has_shared(records, one, thing)
                : records.get(table::member_parts, report_key(one.location(), thing.first, thing.second)).has_value();
    if (has) locations.push_back(one.name);
    is_missed |= !has && one.online && !one.is_witness && one.state != member_state::JOINING;
  }
  write_json_name(out, "status");
  write_json_string(out, !is_made ? "Pending" : !is_available ? "Unavailable" : is_missed ? "Errored" : "Created");
  write_string_list(out, "locations", locations);
}

config_map pending_things(const snapshot& records, table where) {
  config_map out;
  records.scan(table::member_parts, "", [&](std::string_view key, std::string_view bytes) {
    if (auto thing = thing_of_part(key); thing.first == where && !records.get(where, thing.second))
      out[thing.second] =
          message<schema::MemberPart>::from_bytes(bytes).read([](auto part) { return text(part.getType()); });
    return true;
  });
  return out;
}

} // namespace troupe
