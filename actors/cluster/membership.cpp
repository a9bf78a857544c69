#include "actors/cluster/membership.hpp"

#include "actors/cluster/member_change.hpp"
#include "actors/cluster/placement_records.hpp"
#include "actors/records/bucket_records.hpp"
#include "actors/records/field_values.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/move_records.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/trash_records.hpp"
#include "messages/network_zone.capnp.h"
#include "persist/keys.hpp"
#include "persist/migrations.hpp"
#include "persist/origins.hpp"
#include "persist/replication/log.hpp"
#include "persist/replication/replica.hpp"
#include "persist/tables.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr table tables_of_membership[] = {
    table::proposers,   table::members,       table::member_groups, table::member_parts, table::reports,
    table::invitations, table::cluster_facts, table::raft,          table::own_pools,    table::own_networks,
    table::own_images,  table::leases,        table::ovn,           table::cloud};
// What belongs to the cluster, and no instance needs.
constexpr table tables_left_behind[] = {table::config,     table::sinks,       table::certificates,
                                        table::identities, table::auth_groups, table::identity_provider_groups};

std::string shut_out_key(const std::string& fingerprint) { return "shut out/" + fingerprint; }

// Such an operation was planned for a server without a cluster.
outcome<void> check_at_rest(const snapshot& records, std::initializer_list<std::string_view> kinds) {
  if (is_clustered(records)) return fail(fault::wrong_state, "This server is already part of a cluster");
  for (auto& id : keys_of(records, table::journal)) {
    auto record = load<schema::Operation>(records, table::operations, id);
    auto kind = record ? record->read([](auto op) { return text(op.getKind()); }) : std::string{};
    if (std::any_of(kinds.begin(), kinds.end(), [&](auto beginning) { return kind.starts_with(beginning); }))
      return fail(fault::busy, "Operation " + id + " has not ended yet; try again");
  }
  return {};
}

void take_own_place(batch& into, member_id id, const pair_record& own) {
  into.conditions.push_back(absent(table::meta, own_member_key));
  into.writes.push_back({table::meta, own_member_key, std::to_string(id)});
  into.writes.push_back(put(table::meta, own_pair_key, own));
}

template <class Schema>
void split_records(batch& into, const snapshot& records, table where, bool founds) {
  for (auto& key : keys_of(records, where)) {
    auto record = *load<Schema>(records, where, key);
    into.conditions.push_back(unchanged(records, where, key));
    if (founds) into.writes.push_back(put(where, key, without_member_keys(where, record)));
    if (!founds) record = changed(record, [](auto r) { r.setCreatedAt(made_before_joining); });
    into.writes.push_back(put(own_table(where), key, record));
  }
}

void split_pools_and_networks(batch& into, const snapshot& records, bool founds) {
  split_records<schema::PoolSpec>(into, records, table::pools, founds);
  split_records<schema::NetworkSpec>(into, records, table::networks, founds);
}

// The addresses of an OVN network on its uplink stay the cluster's.
std::string as_kept(table where, std::string_view bytes) {
  if (where != table::networks) return std::string{bytes};
  auto record = message<schema::NetworkSpec>::from_bytes(bytes);
  if (record.read([](auto it) { return it.getType() != "ovn"; })) return std::string{bytes};
  auto config = config_in(record);
  std::erase_if(config, [](auto& entry) {
    return entry.first.starts_with("volatile.") || entry.first.ends_with(".nat.address");
  });
  config["network"] = "none";
  return std::string{with_config(record, config).bytes()};
}

template <class Schema>
void keep_own_listeners(batch& into, const snapshot& records, table where) {
  for (auto& key : keys_of(records, where)) {
    auto record = *load<Schema>(records, where, key);
    bool is_own = record.read([](auto it) { return it.getMember(); }) == own_member(records);
    into.writes.push_back(is_own ? put(where, key, changed(record, [](auto it) { it.setMember(first_member); }))
                                 : erase(where, key));
  }
}

template <class Schema>
void keep_own_things(batch& into, const snapshot& records, table where) {
  auto here = own_location(records);
  for (auto& key : keys_of(records, where)) {
    auto record = *load<Schema>(records, where, key);
    if (location_in(where, record.bytes()) == here)
      into.writes.push_back(put(where, key, changed(record, [](auto r) { r.setLocation(location_of_member(0)); })));
    else
      erase_with_parts(into, records, {where, key});
  }
}

// The members that stay take over the entries on shared pools.
void keep_own_trash(batch& into, const snapshot& records) {
  for (auto& entry : all_trash(records))
    entry.read([&](schema::TrashEntry::Reader e) {
      bool stays = view(e.getLocation()) == own_location(records) && e.getHolders().size() == 0;
      auto here = changed(entry, [](auto r) { r.setLocation(location_of_member(0)); });
      into.writes.push_back(stays ? put(table::trash, text(e.getId()), here) : erase(table::trash, text(e.getId())));
    });
}

// This member may have the only copy of their files.
void keep_own_images(batch& into, const snapshot& records) {
  for (auto& key : keys_of(records, table::images))
    if (!records.get(table::own_images, key.substr(key.find('/') + 1)))
      into.writes.push_back(erase(table::images, key));
  for (auto& key : keys_of(records, table::aliases)) {
    auto target =
        load<schema::ImageAliasEntry>(records, table::aliases, key)->read([](auto a) { return text(a.getTarget()); });
    if (!records.get(table::own_images, target)) into.writes.push_back(erase(table::aliases, key));
  }
}

// The state of a job has its last password.
void erase_jobs(batch& into, const snapshot& records) {
  for (const auto& job : all_jobs(records)) {
    into.writes.push_back(erase(*table_named(job.kind->table), job.name));
    erase_all(into, records, table::counters, job_state_prefix(*job.kind, job.name));
  }
}

// The networks that stay still need their zones.
void erase_zone_peers(batch& into, const snapshot& records) {
  auto where = network_tables().zones;
  for (const auto& key : keys_of(records, where)) {
    auto zone = *load<schema::NetworkZone>(records, where, key);
    auto config = config_in(zone);
    if (std::erase_if(config, [](const auto& entry) { return entry.first.starts_with("peers."); }) > 0)
      into.writes.push_back(put(where, key, with_config(zone, config)));
  }
}

// The records of documents have the values that were applied, also the secret ones.
void erase_cluster_secrets(batch& into, const snapshot& records) {
  erase_jobs(into, records);
  erase_zone_peers(into, records);
  erase_all(into, records, bucket_keys_table());
  erase_all(into, records, table::documents);
  erase_all(into, records, table::counters, applied_prefix);
}

std::optional<message<schema::Peers>> peers_ahead_of_tables(const snapshot& records) {
  auto told = load<schema::Peers>(records, table::meta, peers_key);
  bool is_newer = told && told->read([](auto p) { return p.getApplied(); }) > replication::read_applied(records);
  return is_newer ? told : std::nullopt;
}

} // namespace

uint32_t own_format() { return built_in_formats().newest.cluster; }

member_record new_member(member_id id, schema::JoinRequest::Reader server, member_state state) {
  return member_record::make([&](schema::MemberSpec::Builder m) {
    m.setId(id);
    m.setName(server.getName());
    m.setAddress(server.getAddress());
    m.setFingerprint(server.getFingerprint());
    m.setArchitecture(server.getArchitecture());
    m.setVersion(server.getVersion());
    m.setFormat(server.getFormat());
    m.setFailureDomain(default_group);
    m.initGroups(1).set(0, default_group);
    m.setState(state);
  });
}

outcome<batch> founding_batch(const snapshot& records, const header& head, schema::JoinRequest::Reader server,
                              const pair_record& own, const pair_record& for_clients) {
  if (auto good = check_at_rest(records, {"pool.", "network."}); !good) return tl::unexpected{good.error()};
  auto out = replication::replica::founding(first_member);
  take_own_place(out, first_member, own);
  split_pools_and_networks(out, records, true);
  out.writes.push_back(instance_count(own_location(records), keys_of(records, table::instances).size()));
  out.writes.push_back(put(table::cluster_facts, cluster_pair_key, for_clients));
  out.writes.push_back(put(table::member_groups, default_group, message<schema::MemberGroup>::make([](auto g) {
                             g.setDescription("Default cluster group");
                           })));
  out.writes.push_back(
      put(table::members, location_of_member(first_member), new_member(first_member, server, member_state::ACTIVE)));
  out.events.push_back(cluster_event(head, "cluster-enabled"));
  return out;
}

outcome<void> check_may_join(const snapshot& records, bool as_witness) {
  for (auto where : {table::pools, table::networks})
    if (auto names = keys_of(records, where); as_witness && !names.empty())
      return fail(fault::in_use,
                  "A witness must have no storage pools or networks; this server has \"" + names.front() + '"');
  if (auto good = check_at_rest(records, {"pool.", "network.", "instance.", "volume."}); !good) return good;
  if (!keys_of(records, table::trash).empty())
    return fail(fault::in_use,
                "A server must have an empty trash to join a cluster: troupe trash empty --all-projects");
  auto things = things_at(records, own_location(records));
  if (things.empty()) return {};
  return fail(fault::in_use, "A server must have no instances or custom volumes to join a cluster; this one has \"" +
                                 things.front().second + '"');
}

outcome<batch> joining_batch(const snapshot& records, schema::JoinAnswer::Reader answer, const pair_record& own,
                             bool as_witness) {
  if (auto good = check_may_join(records, as_witness); !good) return tl::unexpected{good.error()};
  batch out;
  if (as_witness) out.writes.push_back({table::meta, witness_key, ""});
  take_own_place(out, answer.getId(), own);
  split_pools_and_networks(out, records, false);
  capnp::MallocMessageBuilder peers;
  peers.setRoot(answer.getPeers());
  out.writes.push_back(put(table::meta, peers_key, message<schema::Peers>::of(peers)));
  for (auto one : answer.getEvents())
    out.writes.push_back({table::meta, origin_key(one.getOrigin()), encode_number(one.getNumber())});
  // Without an origin: nothing before it in this log is passed on to the cluster.
  out.events.push_back(cluster_event({}, "cluster-enabled"));
  return out;
}

batch dissolving_batch(const snapshot& records) {
  batch out{{}, {}, {cluster_event({}, "cluster-disabled")}};
  for (auto where : tables_of_membership) erase_all(out, records, where);
  for (auto where : {table::pools, table::networks}) erase_all(out, records, where);
  erase_all(out, records, table::meta, "cluster/");
  out.writes.push_back(erase(table::meta, former_certificate_key)); // of an earlier cluster
  for (std::string_view prefix :
       {std::string_view{move_prefix}, placement_index_prefix, {shared_subscription_prefix}, {sink_progress_prefix}})
    erase_all(out, records, table::counters, prefix);
  out.writes.push_back(erase(table::member_config, "cluster.https_address"));
  for (auto where : {table::pools, table::networks})
    for (auto& key : keys_of(records, own_table(where)))
      out.writes.push_back({where, key, as_kept(where, *records.get(own_table(where), key))});
  keep_own_things<schema::InstanceSpec>(out, records, table::instances);
  keep_own_things<schema::VolumeSpec>(out, records, table::custom_volumes);
  keep_own_trash(out, records);
  keep_own_listeners<schema::NetworkForward>(out, records, network_tables().forwards);
  keep_own_listeners<schema::NetworkLoadBalancer>(out, records, network_tables().load_balancers);
  return out;
}

batch leaving_batch(const snapshot& records) {
  auto out = dissolving_batch(records);
  bool has_joined = replication::read_applied(records) > 0; // else it never got the cluster's records
  if (has_joined) {
    for (auto where : tables_left_behind) erase_all(out, records, where);
    keep_own_images(out, records);
    erase_cluster_secrets(out, records);
  }
  if (has_joined || !records.get(table::counters, installation_id_key))
    out.writes.push_back({table::counters, installation_id_key, has_joined ? make_uuid_v4() : ""});
  out.writes.push_back({table::meta, former_certificate_key, cluster_certificate(records)});
  return out;
}

void erase_with_parts(batch& into, const snapshot& records, const record_key& thing) {
  bool is_instance = thing.first == table::instances;
  into.writes.push_back(erase(thing.first, thing.second));
  erase_all(into, records, is_instance ? table::snapshots : table::volume_snapshots, thing.second + '/');
  erase_all(into, records, is_instance ? table::backups : table::volume_backups, thing.second + '/');
}

write shut_out(const std::string& fingerprint) { return {table::cluster_facts, shut_out_key(fingerprint), ""}; }

bool is_shut_out(const snapshot& records, const std::string& fingerprint) {
  return records.get(table::cluster_facts, shut_out_key(fingerprint)).has_value();
}

size_t removed_members(const snapshot& records) {
  return keys_of(records, table::cluster_facts, shut_out_key("")).size();
}

message<schema::Peers> known_peers(const services& with) {
  auto records = with.db.read();
  if (auto told = peers_ahead_of_tables(records))
    return changed(*told, [&](schema::Peers::Builder peers) {
      for (auto one : peers.getMembers())
        one.setAddress(address_of(records, one.getId(), text(one.asReader().getAddress())));
    });
  auto all = all_members(records);
  std::erase_if(all, [&](auto& one) { return is_shut_out(records, one.fingerprint); });
  return message<schema::Peers>::make([&](schema::Peers::Builder peers) {
    peers.setApplied(replication::read_applied(records));
    auto list = peers.initMembers(static_cast<unsigned>(all.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setId(all[i].id);
      list[i].setName(all[i].name);
      list[i].setAddress(address_of(records, all[i].id, all[i].address));
      list[i].setFingerprint(all[i].fingerprint);
    }
  });
}

std::optional<peer_facts> known_peer(const services& with, member_id id) {
  auto records = with.db.read();
  std::optional<peer_facts> out;
  if (auto told = peers_ahead_of_tables(records))
    told->read([&](schema::Peers::Reader peers) {
      for (auto one : peers.getMembers())
        if (one.getId() == id) out = {text(one.getName()), text(one.getAddress()), text(one.getFingerprint())};
    });
  else if (auto member = find_member(records, id); member && !is_shut_out(records, member->fingerprint))
    out = {member->name, member->address, member->fingerprint};
  if (out) out->address = address_of(records, id, out->address);
  return out;
}

outcome<void> check_own_place(const snapshot& records) {
  if (is_clustered(records) || all_members(records).empty()) return {};
  return fail(
      fault::corrupt,
      "This server was a cluster member and has lost local.mdb, which holds its member identity. Remove it from the "
      "cluster with --force, move the directory \"database\" away, and restore its instances with troupe recover");
}

message<schema::Event> cluster_event(header head, std::string_view action) {
  head.project.clear();
  return lifecycle_event(head, "cluster", "cluster", action, "/1.0/cluster");
}

} // namespace troupe
