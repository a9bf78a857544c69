#include "actors/records/member_parts.hpp"

#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "net/network_driver.hpp"

namespace troupe {
namespace {

// The keys that are `per_member` for any driver, since a member's part may be stored before the type is known.
std::vector<std::pair<table, std::string_view>> find_member_keys() {
  std::vector<std::pair<table, std::string_view>> out;
  auto add = [&](table where, std::span<const config_key> keys) {
    for (auto& row : keys)
      if (row.per_member) out.emplace_back(where, row.key);
  };
  for (auto& driver : storage_drivers()) add(table::pools, pool_keys(driver));
  for (auto* driver : network_drivers()) add(table::networks, driver->keys().known);
  return out;
}

/// What pools and networks have in common.
struct shared_facts {
  std::string type, description;
  config_map config;
  int64_t created_at = 0;
};

std::optional<shared_facts> find_shared(const snapshot& records, table where, const std::string& key) {
  auto bytes = records.get(where, key);
  if (!bytes) return std::nullopt;
  auto facts = [](auto r, capnp::Text::Reader type) {
    return shared_facts{text(type), text(r.getDescription()), to_map(r.getConfig()), r.getCreatedAt()};
  };
  if (where == table::pools || where == table::own_pools)
    return message<schema::PoolSpec>::from_bytes(*bytes).read([&](auto p) { return facts(p, p.getDriver()); });
  return message<schema::NetworkSpec>::from_bytes(*bytes).read([&](auto n) { return facts(n, n.getType()); });
}

message<schema::MemberPart> part_of(const snapshot& records, const std::string& location, const record_key& thing) {
  return load<schema::MemberPart>(records, table::member_parts, report_key(location, thing.first, thing.second))
      .value_or(message<schema::MemberPart>{});
}

outcome<void> check_same_type(const snapshot& records, const record_key& thing, const std::string& type) {
  auto made = find_shared(records, thing.first, thing.second);
  for (auto& member : all_members(records)) {
    auto other =
        made ? made->type : part_of(records, member.location(), thing).read([](auto p) { return text(p.getType()); });
    if (!other.empty() && other != type)
      return fail(fault::invalid,
                  "The pool or network has type \"" + other + "\" on cluster member \"" + member.name + '"');
  }
  return {};
}

tl::unexpected<error> needs_target(const std::string& key) {
  return fail(fault::invalid,
              "Config key \"" + key + "\" is specific to each cluster member; set it with --target MEMBER");
}

} // namespace

bool is_member_key(table where, std::string_view key) {
  static const auto keys = find_member_keys();
  if (key.starts_with("volatile.network.")) return false; // OVN's router is the whole cluster's
  return key.starts_with("volatile.") || std::count(keys.begin(), keys.end(), std::pair{where, key}) > 0;
}

config_map member_keys(table where, config_map config) {
  std::erase_if(config, [&](auto& entry) { return !is_member_key(where, entry.first); });
  return config;
}

config_map shared_keys(table where, config_map config) {
  std::erase_if(config, [&](auto& entry) { return is_member_key(where, entry.first); });
  return config;
}

bool has_shared(const snapshot& records, const member_facts& member, const record_key& thing) {
  auto where = own_table(thing.first);
  if (member.id == own_member(records)) return records.get(where, thing.second).has_value();
  return records.get(table::reports, report_key(member.location(), where, thing.second)).has_value();
}

std::string url_of_shared(const record_key& thing) {
  return (thing.first == table::pools ? "/1.0/storage-pools/" : "/1.0/networks/") +
         thing.second.substr(thing.second.find('/') + 1);
}

void erase_shared(batch& into, const snapshot& records, const record_key& thing) {
  into.writes.push_back(erase(thing.first, thing.second));
  if (!is_clustered(records)) return;
  into.conditions.push_back(unchanged(records, own_table(thing.first), thing.second));
  into.writes.push_back(erase(own_table(thing.first), thing.second));
  erase_parts(into, records, thing);
}

outcome<config_map> config_of_new(const snapshot& records, const record_key& thing, const std::string& type,
                                  config_map given) {
  if (!is_clustered(records)) return given;
  if (records.get(own_table(thing.first), thing.second))
    return fail(fault::busy, "This member is still deleting the previous pool or network of that name; try again");
  if (auto own = member_keys(thing.first, given); !own.empty() && all_members(records).size() > 1)
    return needs_target(own.begin()->first);
  if (auto good = check_same_type(records, thing, type); !good) return tl::unexpected{good.error()};
  given.merge(config_in(part_of(records, own_location(records), thing)));
  return given;
}

outcome<config_map> config_of_changed(const snapshot& records, const record_key& thing, config_map given, bool patch,
                                      bool of_member) {
  auto difference = difference_to_cluster(records, thing);
  if (difference == own_difference::missing || difference == own_difference::gone)
    return fail(fault::wrong_state, "The pool or network does not exist on this cluster member; see its warnings");
  auto now = config_to_follow(records, thing);
  if (is_clustered(records) && !of_member) {
    for (auto& [key, value] : member_keys(thing.first, given))
      if (value != get(now, key)) return needs_target(key);
    given.merge(member_keys(thing.first, now));
  }
  if (patch) given.merge(now);
  std::erase_if(given, [](auto& entry) { return entry.second.empty(); });
  return given;
}

write put_part(const std::string& location, const record_key& thing, const std::string& type, const config_map& config,
               bool restored) {
  return put(table::member_parts, report_key(location, thing.first, thing.second),
             message<schema::MemberPart>::make([&](schema::MemberPart::Builder part) {
               part.setType(type);
               part.setRestored(restored);
               fill(part.initConfig(static_cast<unsigned>(config.size())), config);
             }));
}

bool is_restored_here(const snapshot& records, const record_key& thing) {
  return part_of(records, own_location(records), thing).read([](auto part) { return part.getRestored(); });
}

std::optional<std::pair<std::string, config_map>> missing_here(const snapshot& records, const record_key& thing) {
  if (!is_clustered(records) || records.get(own_table(thing.first), thing.second)) return std::nullopt;
  auto part = part_of(records, own_location(records), thing);
  auto type = part.read([](auto p) { return text(p.getType()); });
  for (auto& member : all_members(records))
    if (type.empty()) type = part_of(records, member.location(), thing).read([](auto p) { return text(p.getType()); });
  if (auto shared = find_shared(records, thing.first, thing.second)) type = shared->type;
  return type.empty() ? std::nullopt : std::optional{std::pair{type, config_in(part)}};
}

record_key thing_of_part(std::string_view key) {
  return {is_report_of(key, table::pools) ? table::pools : table::networks,
          std::string{key.substr(key.find('/', key.find('/') + 1) + 1)}};
}

outcome<batch> plan_part(const snapshot& records, const record_key& thing, const std::string& type,
                         const config_map& config) {
  if (is_witness_here(records)) return fail(fault::invalid, "A witness has no pools or networks");
  if (records.get(own_table(thing.first), thing.second))
    return fail(fault::already_exists, "The pool or network already exists on this cluster member");
  if (auto shared = shared_keys(thing.first, config); !shared.empty())
    return fail(fault::invalid,
                "Config key \"" + shared.begin()->first + "\" is the same on all members; set it without --target");
  for (auto& [key, value] : config)
    if (auto good = check_text(key, value); !good) return tl::unexpected{good.error()};
  if (auto good = check_same_type(records, thing, type); !good) return tl::unexpected{good.error()};
  return batch{{unchanged(records, thing.first, thing.second)},
               {put_part(own_location(records), thing, type, config, is_restored_here(records, thing))}};
}

outcome<batch> plan_abandonment(const snapshot& records, const record_key& thing) {
  if (records.get(thing.first, thing.second))
    return fail(fault::wrong_state, "The pool or network is not pending: it has already been created");
  batch out{{absent(thing.first, thing.second)}};
  erase_parts(out, records, thing);
  return out.writes.empty() ? fail(fault::not_found, "No pool or network of that name is pending")
                            : outcome<batch>{out};
}

void erase_parts(batch& into, const snapshot& records, const record_key& thing) {
  for (auto& key : keys_of(records, table::member_parts))
    if (thing_of_part(key) == thing) into.writes.push_back(erase(table::member_parts, key));
}

own_difference difference_to_cluster(const snapshot& records, const record_key& thing) {
  if (!is_clustered(records) || is_witness_here(records)) return own_difference::none;
  auto all = find_shared(records, thing.first, thing.second),
       own = find_shared(records, own_table(thing.first), thing.second);
  if (!own) return all ? own_difference::missing : own_difference::none;
  if (!all || all->type != own->type) return own_difference::gone;
  if (own->created_at == made_before_joining) return own_difference::changed;
  if (own->created_at != all->created_at) return own_difference::gone;
  bool is_same = own->description == all->description &&
                 shared_keys(thing.first, own->config) == shared_keys(thing.first, all->config);
  return is_same ? own_difference::none : own_difference::changed;
}

config_map config_to_follow(const snapshot& records, const record_key& thing) {
  auto out = shared_keys(thing.first, find_shared(records, thing.first, thing.second).value_or(shared_facts{}).config);
  auto own = find_shared(records, table_here(records, thing.first), thing.second);
  out.merge(member_keys(thing.first, own ? own->config : config_in(part_of(records, own_location(records), thing))));
  std::erase_if(out, [](auto& entry) { return entry.second.empty(); });
  return out;
}

batch following_commit(const snapshot& records, const record_key& thing, std::optional<std::string> own) {
  auto& [where, key] = thing;
  return {{unchanged(records, where, key), unchanged(records, own_table(where), key)},
          {{own_table(where), key, std::move(own)}}};
}

} // namespace troupe
