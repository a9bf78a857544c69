#include "actors/cluster/member_change.hpp"

#include "actors/cluster/addresses.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/records/image_holders.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "actors/records/names.hpp"
#include "actors/records/trash_records.hpp"
#include "messages/json.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr const char* roster_mark = "cluster members";

struct own_state_row {
  member_state to;
  std::vector<member_state> from; // what was cut short can be done again, or taken back
  const char *action, *refusal;
};
const std::vector<own_state_row>& own_state_rows() {
  static const std::vector<own_state_row> rows{
      {member_state::ACTIVE, {member_state::JOINING}, "cluster-member-joined", "has already joined"},
      {member_state::EVACUATING,
       {member_state::ACTIVE, member_state::EVACUATING, member_state::RESTORING},
       "cluster-member-evacuating",
       "is already evacuated, or is joining or leaving"},
      {member_state::EVACUATED, {member_state::EVACUATING}, "cluster-member-evacuated", "is not being evacuated"},
      {member_state::RESTORING,
       {member_state::EVACUATED, member_state::EVACUATING, member_state::RESTORING},
       "cluster-member-restoring",
       "is not evacuated"},
      {member_state::ACTIVE,
       {member_state::RESTORING},
       "cluster-member-restored",
       "is neither joining nor being restored"},
  };
  return rows;
}

outcome<void> check_member_config(const config_map& config) {
  for (auto& [key, value] : config) {
    if (key == "scheduler.instance" && value != "all" && value != "group" && value != "manual")
      return fail(fault::invalid, "\"scheduler.instance\" must be all, group or manual");
    if (key != "scheduler.instance" && key != lost_pools_key && !key.starts_with("user."))
      return fail(fault::invalid, "Unknown config key of a cluster member: \"" + key + '"');
    if (auto good = check_text(key, value); !good) return good;
  }
  return {};
}

// Clients send back the roles that they were shown, which may be others by now.
outcome<void> check_roles(const std::vector<std::string>& roles) {
  for (auto& one : roles) {
    if (one == "event-hub")
      return fail(fault::unsupported, "The role \"event-hub\" is not needed: the leader relays all events");
    if (one != "database" && one != "database-leader" && one != "database-standby" && one != "witness" &&
        one != "ovn-chassis")
      return fail(fault::invalid, "Unknown role \"" + one + '"');
  }
  return {};
}

outcome<void> check_member_put(schema::ClusterMemberPut::Reader put, const config_map& config, bool sets_groups) {
  if (sets_groups && put.getGroups().size() == 0)
    return fail(fault::invalid, "A cluster member must be in at least one group");
  return check_member_config(config)
      .and_then([&] { return check_roles(to_vector(put.getRoles())); })
      .and_then([&] { return check_distinct("Cluster group", to_vector(put.getGroups())); })
      .and_then([&] { return check_text("description", view(put.getDescription())); })
      .and_then([&] { return check_text("failure_domain", view(put.getFailureDomain())); });
}

outcome<void> check_orderly_removal(const snapshot& records, const member_facts& member) {
  if (!member.online)
    return fail(fault::unavailable,
                "Cluster member \"" + member.name + "\" is offline; use --force to remove it anyway");
  if (auto names = local_trash_at(records, member.location()); !names.empty())
    return fail(fault::in_use, "The trash on the member's local pools still has \"" + names.front() +
                                   "\"; restore or delete its entries first (troupe trash list --all-projects)");
  if (auto left = backups_left_on(records, member.id); !left.empty())
    return fail(fault::in_use,
                "The member still stores the backup " + left.front().second + "; download and delete it first");
  auto stays = [&](const member_facts& other) {
    return other.id != member.id && other.online && other.state != member_state::LEAVING;
  };
  auto reported = report_key(member.location(), table::own_images, "");
  for (auto& key : keys_of(records, table::reports, reported))
    if (auto fingerprint = key.substr(reported.size());
        std::ranges::none_of(holders_of_image(records, fingerprint), stays) &&
        !projects_with_image(records, fingerprint).empty())
      return fail(fault::in_use, "No other member has the files of image " + fingerprint.substr(0, 12) +
                                     "; delete it, or raise cluster.images_minimal_replica");
  return {};
}

void forget_things_of(batch& into, const snapshot& records, header head, const member_facts& member) {
  for (auto& thing : things_at(records, member.location())) {
    into.conditions.push_back(unchanged(records, thing.first, thing.second));
    erase_with_parts(into, records, thing);
    if (thing.first != table::instances) continue;
    auto slash = thing.second.find('/');
    auto name = thing.second.substr(slash + 1);
    head.project = thing.second.substr(0, slash);
    into.events.push_back(lifecycle_event(head, "instance", name, "instance-deleted", "/1.0/instances/" + name));
  }
}

} // namespace

outcome<void> check_member_name(const std::string& name) {
  if (name == "none") return fail(fault::invalid, "\"none\" cannot be the name of a cluster member");
  return check_plain_name("Cluster member", name);
}

outcome<void> check_new_member_name(const snapshot& records, const std::string& name) {
  if (member_named(records, name)) return fail(fault::already_exists, "Cluster member \"" + name + "\" already exists");
  return check_clustered(records).and_then([&] { return check_member_name(name); });
}

void mark_roster(batch& into, const snapshot& records) {
  into.conditions.push_back(unchanged(records, table::counters, roster_mark));
  into.writes.push_back({table::counters, roster_mark, make_uuid_v4()});
}

void change_member(batch& into, const member_facts& member,
                   const std::function<void(schema::MemberSpec::Builder)>& change) {
  into.conditions.push_back({table::members, member.location(), std::string{member.record.bytes()}});
  into.writes.push_back(put(table::members, member.location(), changed(member.record, change)));
}

std::string etag_of_member(const member_facts& member) {
  return etag_of(to_json(message<schema::ClusterMemberPut>::make([&](schema::ClusterMemberPut::Builder put) {
    member.record.read([&](schema::MemberSpec::Reader m) {
      put.setFailureDomain(m.getFailureDomain());
      put.setDescription(m.getDescription());
      put.setConfig(m.getConfig());
      put.setGroups(m.getGroups());
      if (m.getOvnChassis()) put.setRoles({"ovn-chassis"});
    });
  })));
}

outcome<batch> plan_member_update(const snapshot& records, const header& head, const member_update& request) {
  auto member = member_named(records, request.name);
  if (!member) return tl::unexpected{member.error()};
  if (!request.etag.empty() && request.etag != etag_of_member(*member))
    return fail(fault::precondition, "The cluster member was changed in the meantime (ETag does not match)");
  return request.body.read([&](schema::ClusterMemberPut::Reader put) -> outcome<batch> {
    auto config = to_map(put.getConfig());
    if (request.patch) config.merge(member->record.read([](auto m) { return to_map(m.getConfig()); }));
    std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
    if (auto good = check_member_put(put, config, put.hasGroups()); !good) return tl::unexpected{good.error()};
    if (!member->is_witness && std::ranges::count(to_vector(put.getRoles()), "witness") > 0)
      return fail(fault::invalid, "A server becomes a witness only when it joins, with --witness");
    bool is_chassis = std::ranges::count(to_vector(put.getRoles()), "ovn-chassis") > 0;
    if (is_chassis && member->is_witness)
      return fail(fault::invalid, "A witness has no networks, and cannot be an OVN chassis");
    batch out{{}, {}, {member_event(head, member->name, "cluster-member-updated")}};
    change_member(out, *member, [&](schema::MemberSpec::Builder m) {
      if (!request.patch || put.hasRoles()) m.setOvnChassis(is_chassis);
      if (!request.patch || put.hasDescription()) m.setDescription(put.getDescription());
      if (!request.patch || put.hasFailureDomain())
        m.setFailureDomain(put.getFailureDomain().size() > 0 ? put.getFailureDomain() : default_group);
      if (put.hasGroups()) m.setGroups(put.getGroups());
      fill(m.initConfig(static_cast<unsigned>(config.size())), config);
    });
    return out;
  });
}

outcome<batch> plan_member_rename(const snapshot& records, const header& head, const std::string& name,
                                  const std::string& to) {
  auto member = member_named(records, name);
  if (!member) return tl::unexpected{member.error()};
  if (auto good = check_new_member_name(records, to); !good) return tl::unexpected{good.error()};
  batch out{{}, {}, {member_event(head, to, "cluster-member-renamed", {{"old_name", name}})}};
  mark_roster(out, records);
  change_member(out, *member, [&](schema::MemberSpec::Builder m) { m.setName(to); });
  rename_member_in_jobs(out, records, name, to);
  return out;
}

condition not_leaving(std::string_view location) {
  return absent(table::reports, report_key(location, table::meta, "leaving"));
}

outcome<batch> plan_member_removal(const snapshot& records, const header& head, const std::string& name, bool force) {
  auto member = member_named(records, name);
  if (!member) return tl::unexpected{member.error()};
  if (member->state == member_state::LEAVING) return batch{};
  auto all = all_members(records);
  auto stays = [&](auto& one) {
    return one.id != member->id && !one.is_witness && one.state != member_state::LEAVING &&
           one.state != member_state::JOINING;
  };
  if (std::none_of(all.begin(), all.end(), stays))
    return fail(fault::wrong_state, "The last member cannot be removed from its cluster");
  if (auto good = force ? outcome<void>{} : check_orderly_removal(records, *member); !good)
    return tl::unexpected{good.error()};
  batch out{{}, {}, {member_event(head, name, "cluster-member-leaving")}};
  mark_roster(out, records);
  change_member(out, *member, [](schema::MemberSpec::Builder m) { m.setState(member_state::LEAVING); });
  out.writes.push_back({table::reports, not_leaving(member->location()).key, "true"});
  forget_backups_left_on(out, records, member->id);
  if (!force || things_at(records, member->location()).empty()) return out;
  if (!member->online || is_shut_out(records, member->fingerprint)) TRY(check_survivors_have_moved(records, *member));
  if (is_shut_out(records, member->fingerprint)) {
    forget_things_of(out, records, head, *member);
    return out;
  }
  // It must never receive the deletion of its instances' records, so it is shut out by an earlier commit.
  if (member->online)
    return fail(fault::in_use,
                "Cluster member \"" + name +
                    "\" is online and has instances or volumes; move or delete them, or wait until it is offline");
  return batch{{unchanged(records, table::members, member->location())}, {shut_out(member->fingerprint)}};
}

outcome<batch> plan_own_state(const snapshot& records, const header& head, member_state to) {
  auto member = find_member(records, own_member(records));
  if (!member) return fail(fault::invalid, "This server is not part of a cluster");
  std::string refusal;
  for (auto& row : own_state_rows()) {
    if (row.to != to) continue;
    refusal = row.refusal;
    if (std::find(row.from.begin(), row.from.end(), member->state) == row.from.end()) continue;
    batch out{{}, {}, {member_event(head, member->name, row.action)}};
    change_member(out, *member, [&](schema::MemberSpec::Builder m) {
      m.setState(to);
      if (member->state != member_state::JOINING || !is_witness_here(records)) return;
      m.setWitness(true);
      fill(m.initConfig(1), config_map{{"scheduler.instance", "manual"}}); // older releases know no witness
    });
    return out;
  }
  return fail(fault::wrong_state, "Cluster member \"" + member->name + "\" " + refusal);
}

void set_offline_since(batch& into, const member_facts& member, int64_t since) {
  change_member(into, member, [&](schema::MemberSpec::Builder m) { m.setOfflineSince(since); });
  into.events.push_back(member_event({}, member.name, since == 0 ? "cluster-member-online" : "cluster-member-offline"));
}

void erase_member(batch& into, const snapshot& records, const member_facts& member) {
  into.conditions.push_back(unchanged(records, table::members, member.location()));
  into.writes.push_back(erase(table::members, member.location()));
  for (auto where : {table::reports, table::member_parts}) erase_all(into, records, where, member.location() + '/');
  if (find_lease(records, member.id)) into.writes.push_back(erase(table::leases, member.location()));
  into.writes.push_back(shut_out(member.fingerprint));
  into.events.push_back(member_event({}, member.name, "cluster-member-removed", {{"fingerprint", member.fingerprint}}));
}

void note_own_address(batch& into, const snapshot& records) {
  auto member = find_member(records, own_member(records));
  auto address = own_address(records);
  if (!member || address.empty() || address == member->address) return;
  change_member(into, *member, [&](schema::MemberSpec::Builder m) { m.setAddress(address); });
  into.events.push_back(member_event({}, member->name, "cluster-member-updated", {{"address", address}}));
}

void note_own_version(batch& into, const snapshot& records, uint32_t format) {
  auto member = find_member(records, own_member(records));
  if (!member ||
      member->record.read([&](auto m) { return view(m.getVersion()) == release_version() && m.getFormat() == format; }))
    return;
  change_member(into, *member, [&](schema::MemberSpec::Builder m) {
    m.setVersion(release_version());
    m.setFormat(format);
  });
  into.events.push_back(member_event({}, member->name, "cluster-member-updated", {{"version", release_version()}}));
}

} // namespace troupe
