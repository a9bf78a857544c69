#include "gateway/cluster/destination.hpp"

#include "actors/cluster/placement_records.hpp"
#include "actors/events/durable_scope.hpp"
#include "actors/events/worker_groups.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/job_kinds.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/allowed_members.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/field_values.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/trash_records.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "messages/config_key.hpp"
#include "messages/job.capnp.h"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/rights.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr member_id this_member = 0;
constexpr std::string_view instance_pattern = "/1.0/instances/{name}",
                           volume_pattern = "/1.0/storage-pools/{name}/volumes/{type}/{volume}";

struct routing {
  const services& with;
  const snapshot& records;
  const routed_request& request;

  bool reads() const { return request.method == "GET"; }
  member_id if_online(member_id who) const {
    auto member = find_member(records, who);
    return member && member->online ? who : this_member;
  }
  /// A body that does not parse is refused by its handler.
  template <class Schema>
  message<Schema> body() const {
    return parse_json_text(request.body ? request.body() : "")
        .and_then(message_from<Schema>)
        .value_or(message<Schema>{});
  }
};

// `name` may be that of a snapshot.
member_id owner_of_instance(const snapshot& records, std::string_view project, std::string_view name) {
  return other_owner(records, in_project(project, name.substr(0, name.find('/'))));
}

std::optional<std::string_view> custom_volume(const snapshot& records, std::string_view project,
                                              const std::string& pool, const std::string& name) {
  return records.get(
      table::custom_volumes,
      volume_place{home_of(records, project, feature::volumes), pool, name.substr(0, name.find('/'))}.key());
}

member_id owner_of_volume(const snapshot& records, std::string_view project, const std::string& pool,
                          const std::string& name) {
  auto record = custom_volume(records, project, pool, name);
  return record ? member_at(location_in(table::custom_volumes, *record)) : this_member;
}

outcome<member_id> to_target(const routing& it) {
  auto& target = it.request.target;
  if (target.empty() || target.front() == '@' || it.request.head.who.level == trust::none) return this_member;
  return member_named(it.records, target).map([](const member_facts& one) { return one.id; });
}

outcome<member_id> to_named_member(const routing& it) {
  return member_named(it.records, it.request.names[0]).map([](const member_facts& one) { return one.id; });
}

// What the records say is read here, also while the owner is away.
outcome<member_id> to_instance_owner(const routing& it) {
  auto below = it.request.pattern.substr(instance_pattern.size());
  auto owner = owner_of_instance(it.records, it.request.project, it.request.names[0]);
  if (!it.reads()) return owner;
  if (below == "/state" || (below.empty() && it.request.measures)) return it.if_online(owner);
  bool is_recorded = below.empty() || below.starts_with("/snapshots") ||
                     (below.starts_with("/backups") && !below.ends_with("/export"));
  return is_recorded ? this_member : owner;
}

outcome<member_id> to_volume_owner(const routing& it) {
  auto& names = it.request.names;
  if (names[1] == "image") return to_target(it);
  auto last = it.request.pattern.substr(it.request.pattern.rfind('/') + 1);
  if (it.reads() && !has_word("state export files sftp", last)) return this_member;
  return names[1] == "custom" ? owner_of_volume(it.records, it.request.project, names[0], names[2])
                              : owner_of_instance(it.records, it.request.project, names[2]);
}

outcome<member_id> to_instance_backup(const routing& it) {
  const auto& names = it.request.names;
  auto member =
      member_with_backup(it.records, {table::backups, in_project(it.request.project, names[0]) + '/' + names[1]});
  return member != 0 ? member : to_instance_owner(it);
}

outcome<member_id> to_volume_backup(const routing& it) {
  const auto& names = it.request.names;
  volume_place volume{home_of(it.records, it.request.project, feature::volumes), names[0], names[2]};
  auto member = member_with_backup(it.records, {table::volume_backups, volume.key() + '/' + names[3]});
  return member != 0 ? member : to_volume_owner(it);
}

outcome<member_id> to_new_volume(const routing& it) {
  auto chosen = it.reads() || it.request.target.empty()
                    ? outcome<void>{}
                    : check_may_target(it.records, it.request.head.who, it.request.project);
  auto target = chosen.and_then([&] { return to_target(it); });
  if (it.reads() || !target || *target != this_member) return target;
  // A refresh is done where its target is, and a new copy is created beside its source.
  return it.body<schema::VolumesPost>().read([&](schema::VolumesPost::Reader post) -> outcome<member_id> {
    auto source = post.getSource();
    if (source.getRefresh())
      if (auto record = custom_volume(it.records, it.request.project, it.request.names[0], text(post.getName())))
        return member_at(location_in(table::custom_volumes, *record));
    auto project = source.getProject().size() > 0 ? text(source.getProject()) : it.request.project;
    auto pool = source.getPool().size() > 0 ? text(source.getPool()) : it.request.names[0];
    if (view(source.getType()) != "copy" || !it.request.head.who.knows(project)) return this_member;
    return owner_of_volume(it.records, project, pool, text(source.getName()));
  });
}

// The repeat of a request has to come to the same member, from whichever one it is asked.
outcome<member_id> by_request_id(const placement_result& all, const std::string& request_id) {
  std::map<std::string, member_id> lots;
  for (auto member : all.nearest_to_rules()) lots.emplace(etag_of(request_id + std::to_string(member)), member);
  return lots.empty() ? all.chosen().map([](auto&&) { return this_member; }) : lots.begin()->second;
}

outcome<member_id> to_new_instance(const routing& it) {
  auto& request = it.request;
  if (request.method != "POST") return this_member;
  return it.body<schema::CreateInstance>().read([&](schema::CreateInstance::Reader post) -> outcome<member_id> {
    auto name = text(post.getName());
    auto source = post.getSource();
    if (!name.empty() && !check_instance_name(name)) return this_member;
    if (it.records.get(table::instances, in_project(request.project, name)))
      return owner_of_instance(it.records, request.project, name);
    if (auto project = source.getProject().size() > 0 ? text(source.getProject()) : request.project;
        view(source.getType()) == "copy")
      return request.head.who.knows(project) ? owner_of_instance(it.records, project, view(source.getSource()))
                                             : this_member;
    auto wish = wish_of(it.records, request.project, post);
    wish.target = request.target;
    bool is_keyed = !request.head.request_id.empty();
    wish.explains = is_keyed;
    auto all = cluster_door::of(it.with)->placements().place(it.records, request.head.who, wish, name,
                                                             !request.head.plan && !is_keyed);
    if (all && is_keyed) return by_request_id(*all, request.head.request_id);
    return all.and_then(&placement_result::chosen).map([](const member_facts& one) { return one.id; });
  });
}

outcome<member_id> to_published_instance(const routing& it) {
  auto body = it.request.pattern == "/1.0/images" && !it.reads() && it.request.body ? try_parse_json(it.request.body())
                                                                                    : nlohmann::json{};
  if (!body.is_object()) return this_member;
  auto& source = body["source"]; // a copy would recurse as deep as the client has nested
  if (!source.is_object() || !source["name"].is_string() || source["type"] == "image" || source["type"] == "url")
    return this_member;
  return owner_of_instance(it.records, it.request.project, source["name"].get<std::string>());
}

// Every member has the last known state of each operation.
outcome<member_id> to_operation_owner(const routing& it) {
  auto& id = it.request.names[0];
  auto owner = member_in_id(id);
  if (!find_member(it.records, owner)) return this_member;
  if (it.reads() && it.request.pattern.ends_with("{id}")) return it.if_online(owner);
  auto known = load<schema::Operation>(it.records, table::operations, id);
  return known && is_over(state_of(*known)) && it.request.pattern.ends_with("/wait") ? it.if_online(owner) : owner;
}

outcome<member_id> to_warning_owner(const routing& it) {
  auto found = it.reads() ? std::nullopt : find_warning(it.records, it.request.names[0]);
  return found ? found->member : this_member;
}

// One member runs all rebalancings, so that no two overlap. An older release would not know the route.
outcome<member_id> to_rebalancer(const routing& it) {
  bool is_known = all_members_have_format(it.records, placement_format);
  return is_known && !it.reads() ? it.if_online(it.with.cluster->now().leader) : this_member;
}

// The leader runs all applies, so that two of the same document overlap only after it has changed.
outcome<member_id> to_applier(const routing& it) {
  bool is_known = all_members_have_format(it.records, apply_format);
  return is_known && !it.reads() ? it.if_online(it.with.cluster->now().leader) : this_member;
}

outcome<member_id> to_trash_owner(const routing& it) {
  auto entry = it.reads() ? std::nullopt : find_in_trash(it.records, it.request.names[0]);
  return entry ? member_at(entry->read([](auto e) { return text(e.getLocation()); })) : this_member;
}

outcome<member_id> to_restorer(const routing& it) {
  const auto& request = it.request;
  if (!is_tenant(request.head.who) ||
      it.body<schema::StoredBackupPost>().read([](auto post) { return post.getInPlace(); }))
    return to_target(it);
  if (!request.target.empty())
    return check_may_target(it.records, request.head.who, request.project).and_then([&] { return to_target(it); });
  member_id out = this_member;
  for (const auto& one : all_members(it.records))
    if (one.online && !one.is_witness && refusal_by_groups(one, allowed_groups(it.records, request.project)).empty() &&
        (out == this_member || one.id == own_member(it.records)))
      out = one.id;
  return out;
}

outcome<member_id> to_replica_holder(const routing& it) {
  auto job = find_job(it.records, "replication_job", it.request.names[0]);
  return job && !it.reads() ? members_of_job(it.records, *job).front() : this_member;
}

// The first row that a route's pattern begins with counts. What has no row is served where it is asked.
struct destination_row {
  std::string_view pattern;
  outcome<member_id> (*find)(const routing&);
};
constexpr destination_row destination_rows[] = {
    {"/1.0/instances/{name}/backups/{backup}/export", to_instance_backup},
    {"/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}/export", to_volume_backup},
    {instance_pattern, to_instance_owner},
    {"/1.0/instances", to_new_instance},
    {volume_pattern, to_volume_owner},
    {"/1.0/storage-pools/{name}/volumes", to_new_volume},
    {"/1.0/storage-pools", to_target},
    {"/1.0/networks", to_target},
    {"/1.0/network-doctor", to_target},
    {"/1.0/images", to_published_instance},
    {"/1.0/operations/{id}", to_operation_owner},
    {"/1.0/warnings/{id}", to_warning_owner},
    {"/1.0/cluster/members/{name}/state", to_named_member},
    {"/1.0/cloud/inventory", to_target},
    {"/1.0/cluster/rebalance", to_rebalancer},
    {"/1.0/apply", to_applier},
    {"/1.0/documents", to_applier},
    {"/1.0/trash/{id}", to_trash_owner},
    {"/1.0/usage", to_target},
    {"/1.0/resources", to_target},
    {"/1.0/metrics", to_target},
    {"/1.0/actors", to_target},
    {"/1.0/figures", to_target},
    {"/1.0/sinks", to_target},
    {"/1.0/backup-jobs/{name}/backups/{backup}/restore", to_restorer},
    {"/1.0/backup-jobs", to_target},
    {"/1.0/replication-jobs/{name}/state", to_replica_holder},
    {"/1.0/replication-jobs", to_target},
    {"/1.0/events/subscriptions", to_target},
};

// A handle on the bus may be that of the collection.
bool is_below(const routed_request& request, std::string_view pattern) {
  return request.pattern.starts_with(pattern) &&
         request.names.size() >= static_cast<size_t>(std::count(pattern.begin(), pattern.end(), '{'));
}

// A repeat goes where the first request went, although its resource may have moved or gone since.
std::optional<member_id> to_first_request(const routing& it) {
  auto& head = it.request.head;
  if (head.request_id.empty() || it.reads()) return std::nullopt;
  auto row = it.records.get(table::operation_requests, request_key(head));
  auto first =
      row ? load<schema::Operation>(it.records, table::operations, read_request_row(*row).operation) : std::nullopt;
  if (!first) return std::nullopt;
  auto owner = member_in_id(id_of(*first));
  return is_over(state_of(*first)) || find_job_kind(*first) ? it.if_online(owner) : owner;
}

outcome<member_id> find_destination(const routing& it) {
  if (auto first = to_first_request(it)) return *first;
  if (it.request.pattern == "/1.0") return to_target(it);
  for (auto& row : destination_rows)
    if (it.request.pattern.starts_with(row.pattern))
      return is_below(it.request, row.pattern) ? row.find(it) : this_member;
  return this_member;
}

// A witness has no pools, networks or images.
member_id instead_of_witness(const snapshot& records, const routed_request& request) {
  auto& pattern = request.pattern;
  bool needs_host = pattern.starts_with("/1.0/storage-pools") || pattern.starts_with("/1.0/networks") ||
                    pattern.starts_with("/1.0/images");
  if (!needs_host || !request.target.empty() || !is_witness_here(records)) return this_member;
  for (auto& one : all_members(records))
    if (one.online && !one.is_witness && one.state != member_state::JOINING) return one.id;
  return this_member;
}

} // namespace

outcome<member_id> destination_of(const services& with, const snapshot& records, const routed_request& request) {
  auto found = find_destination({with, records, request});
  if (!found) return found;
  if (*found == this_member) found = instead_of_witness(records, request);
  auto member = find_member(records, *found);
  if (!member || member->id == own_member(records)) return own_member(records);
  return member->online ? found : fail(fault::unavailable, "Cluster member \"" + member->name + "\" is offline");
}

bool needs_latest_records(const snapshot& records, const routed_request& request) {
  auto& names = request.names;
  if (request.method == "POST" && request.pattern == "/1.0/instances") return true;
  if (is_below(request, instance_pattern)) return !records.get(table::instances, in_project(request.project, names[0]));
  return is_below(request, volume_pattern) && names[1] == "custom" &&
         !custom_volume(records, request.project, names[0], names[2]);
}

outcome<member_id> destination_of_copy(const snapshot& records, const header& head, schema::CreateInstance::Reader post,
                                       const std::string& target) {
  if (!is_clustered(records) || view(post.getSource().getType()) != "copy" ||
      records.get(table::instances, in_project(head.project, view(post.getName()))))
    return 0;
  auto wish = wish_of(records, head.project, post);
  wish.target = target;
  wish.explains = true;
  auto all = placer{records}.place(head.who, wish);
  if (all && std::ranges::count(all->nearest_to_rules(), own_member(records)) > 0) return 0;
  return all.and_then(&placement_result::chosen).map([](const member_facts& one) { return one.id; });
}

void route_to_workers(const services& with, const snapshot& records, routed_request& request,
                      const std::string& durable) {
  if (!all_members_have_format(records, automation_format)) return; // this member refuses it
  request.pattern = "/1.0/events/subscriptions";
  request.target = member_for_workers(with, records, full_durable_name(request.head, durable));
}

} // namespace troupe
