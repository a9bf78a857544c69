#pragma once

#include "actors/records/members.hpp"

namespace troupe {

// Pools and networks in a cluster. Every member has each of them on its own host, and some keys of their config are
// each member's own: a pool's source, a network's parent. So there are three kinds of records:
//
//   table::pools, networks          what all members shall have, without their own keys
//   table::own_pools, own_networks  what this member has, with its own keys
//   table::member_parts             own keys that a member is to use when it makes one
//
// Without a cluster the first kind says it all. `where` is table::pools or table::networks, and so is that of a
// `thing`.

bool is_member_key(table where, std::string_view key);
config_map member_keys(table where, config_map config);
config_map shared_keys(table where, config_map config);

inline table own_table(table where) { return where == table::pools ? table::own_pools : table::own_networks; }
/// Where the records of what this host has are.
inline table table_here(const snapshot& records, table where) {
  return is_clustered(records) ? own_table(where) : where;
}
/// Of another member: as it has reported.
bool has_shared(const snapshot& records, const member_facts& member, const record_key& thing);
std::string url_of_shared(const record_key& thing);

template <class Schema>
config_map config_in(const message<Schema>& record) {
  return record.read([](auto r) { return to_map(r.getConfig()); });
}
template <class Schema>
message<Schema> with_config(const message<Schema>& record, const config_map& config) {
  return changed(record, [&](auto r) { fill(r.initConfig(static_cast<unsigned>(config.size())), config); });
}
template <class Schema>
message<Schema> without_member_keys(table where, const message<Schema>& record) {
  return with_config(record, shared_keys(where, config_in(record)));
}
template <class Schema>
message<Schema> with_own_keys(table where, const message<Schema>& shared, const config_map& own) {
  auto config = member_keys(where, own);
  config.merge(shared_keys(where, config_in(shared)));
  return with_config(shared, config);
}

// ---- changes that were asked of this server

/// `record` is as this host has it.
template <class Schema>
void put_shared(batch& into, const snapshot& records, const record_key& thing, const message<Schema>& record) {
  auto& [where, key] = thing;
  into.writes.push_back(put(table_here(records, where), key, record));
  if (!is_clustered(records)) return;
  into.conditions.push_back(unchanged(records, own_table(where), key));
  into.writes.push_back(put(where, key, without_member_keys(where, record)));
}
void erase_shared(batch& into, const snapshot& records, const record_key& thing);

/// The config of a new one on this host. fault::invalid: a member's key is given for all members.
outcome<config_map> config_of_new(const snapshot& records, const record_key& thing, const std::string& type,
                                  config_map given);
/// The same of one that changes. `of_member`: the request was for this member, and so says its keys, too.
outcome<config_map> config_of_changed(const snapshot& records, const record_key& thing, config_map given, bool patch,
                                      bool of_member);

// ---- members' keys for one that they do not have yet

write put_part(const std::string& location, const record_key& thing, const std::string& type, const config_map& config,
               bool restored = false);
/// The cluster's record comes from a backup, so this host may still have the pool or network.
bool is_restored_here(const snapshot& records, const record_key& thing);
/// The type and this member's keys of one that is pending, or that this member has failed to create.
std::optional<std::pair<std::string, config_map>> missing_here(const snapshot& records, const record_key& thing);
record_key thing_of_part(std::string_view key);
outcome<batch> plan_part(const snapshot& records, const record_key& thing, const std::string& type,
                         const config_map& config);
void erase_parts(batch& into, const snapshot& records, const record_key& thing);
/// Erases the keys of all members for one that is pending. fault::not_found: there are none.
outcome<batch> plan_abandonment(const snapshot& records, const record_key& thing);

// ---- following the cluster

/// In place of the time of its making: it is the cluster's of that name, if that is of its type.
inline constexpr int64_t made_before_joining = -1;

enum class own_difference : uint8_t { none, missing, gone, changed };
own_difference difference_to_cluster(const snapshot& records, const record_key& thing);
/// As the kinds of sagas end.
inline std::string verb_of(own_difference what) {
  return what == own_difference::gone ? "delete" : what == own_difference::missing ? "create" : "update";
}
/// What the cluster says, with this member's own keys.
config_map config_to_follow(const snapshot& records, const record_key& thing);
/// The cluster's record as a client sees it who has named this member, or none.
template <class Schema>
message<Schema> as_asked(const snapshot& records, const record_key& thing, const message<Schema>& shared,
                         bool of_member) {
  return of_member ? with_config(shared, config_to_follow(records, thing)) : shared;
}
/// Writes this member's record, or erases it, unless it or the cluster's has changed.
batch following_commit(const snapshot& records, const record_key& thing, std::optional<std::string> own);

/// To the POOLS or the NETWORKS actor: one step towards what the cluster says. -> operation_record; fault::precondition
/// if there is none to be done.
struct follow_record_of {
  std::string key;
};

} // namespace troupe
