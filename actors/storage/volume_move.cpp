#include "actors/storage/volume_move.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/may_read.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

// It is gone here, and made and read there. What that project borrows lies in yet another one, which is asked as well.
outcome<void> judge_leaving(const snapshot& records, const header& head, const volume_place& from,
                            const std::string& project, const volume_place& to) {
  constexpr std::string_view make = "can_create_storage_volumes";
  if (!records.get(table::projects, project) || !head.who.may(make, the_project(project)))
    return fail(fault::not_found, "Project not found");
  if (is_tenant(head.who)) TRY(check_not_suspended(records, project));
  if (!head.who.may(make, the_project(to.project)))
    return fail(fault::forbidden,
                "The project uses the custom volumes of project \"" + to.project + "\", where you may not create any");
  if (from.project == to.project) return {};
  auto volume = volume_entity(head.project, from);
  if (!head.who.may("can_delete", volume) || !may_read(head.who, volume))
    return fail(fault::forbidden, "Moving a volume out of its project requires permission to delete it and to read it");
  if (!snapshots_of(records, from).empty()) TRY(check_snapshots_allowed(find_project(records, to.project)));
  return backups_of(records, from).empty() ? outcome<void>{} : check_backups_allowed(find_project(records, to.project));
}

/// A rename, or a move to another pool, within one project.
struct volume_move {
  volume_place from, to;
  std::shared_ptr<const header> head;

  /// Returns whether any of the devices named the volume.
  bool rewrite(const snapshot& records, std::string_view project, device_map& devices) const {
    bool any = false;
    for (auto& [name, device] : devices) {
      if (!is_disk_of(records, project, device, from)) continue;
      set_volume_of_disk(device, to);
      any = true;
    }
    return any;
  }
};

// `type`: the entity type of the table's records. Empty for snapshots, which follow without a permission or an event.
template <class Schema>
outcome<void> rewrite_devices(batch& into, const snapshot& records, const volume_move& move, table where,
                              const std::string& type) {
  outcome<void> allowed;
  auto visit = [&](std::string_view key, std::string_view bytes) {
    auto record = message<Schema>::from_bytes(bytes);
    std::string project{key.substr(0, key.find('/'))}, name{key.substr(project.size() + 1)};
    auto devices = record.read([](auto r) { return to_map(r.getDevices()); });
    if (!move.rewrite(records, project, devices)) return true;
    into.conditions.push_back(unchanged(records, where, std::string{key}));
    into.writes.push_back(put(where, std::string{key}, changed(record, [&](typename Schema::Builder r) {
                                fill(r.initDevices(static_cast<unsigned>(devices.size())), devices);
                              })));
    if (type.empty()) return true;
    auto head = *move.head;
    head.project = project;
    into.events.push_back(lifecycle_event(head, type, name, type + "-updated", url_of_in(type + 's', project, name)));
    if (!head.who.may("can_edit", {type, project, name}))
      allowed = fail(fault::forbidden, "Renaming or moving a volume that is in use requires permission to edit the "
                                       "instances and profiles that name it");
    return allowed.has_value();
  };
  scan_possible_users(records, where, {table::custom_volumes, move.from.key()}, visit);
  return allowed;
}

// A project can have its own volumes and the profiles of project default. One profile then names different volumes for
// different instances, and a new name in it cannot be right for all of them.
outcome<void> check_profile_users(const snapshot& records, const volume_move& move, const batch& rewritten) {
  expander before{records}, after{records, rewritten.writes};
  bool follow = true;
  auto visit = [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto wanted = before(spec).devices, got = after(spec).devices;
      move.rewrite(records, view(spec.getProject()), wanted);
      for (auto& [name, own] : to_map(spec.getDevices())) got[name] = wanted[name];
      follow = got == wanted;
    });
    return follow;
  };
  // In any project: an instance in one with its own volumes must not follow.
  scan_candidates(records, table::instances, mention_of({table::custom_volumes, move.from.key()}), "", visit);
  if (follow) return {};
  return fail(fault::in_use, "The storage volume is still in use by a profile that projects with different volumes "
                             "share; remove the device from the profile first");
}

outcome<batch> rewrite_users(const snapshot& records, const volume_move& move) {
  batch out;
  TRY(rewrite_devices<schema::InstanceSpec>(out, records, move, table::instances, "instance"));
  TRY(rewrite_devices<schema::ProfileSpec>(out, records, move, table::profiles, "profile"));
  TRY(rewrite_devices<schema::SnapshotSpec>(out, records, move, table::snapshots, ""));
  TRY(check_profile_users(records, move, out));
  TRY(move.from.pool == move.to.pool ? check_no_user_elsewhere(records, move.from)
                                     : check_no_running_user(records, move.from));
  return out;
}

// The writes are computed at the commit, so that a change of a user during a long copy does not fail the move.
outcome<void> take_users_along(saga& plan, const snapshot& records, const volume_move& move) {
  auto events = TRY(rewrite_users(records, move)).events;
  plan.commit.events.insert(plan.commit.events.end(), events.begin(), events.end());
  auto running = running_users(records, move.from);
  for (auto& [project, name] : running)
    plan.after.push_back({"instance.follow", {{"project", project}, {"name", name}}});
  also_admit(plan, [move, running](const snapshot& now) -> outcome<batch> {
    for (auto& user : running_users(now, move.from))
      if (!std::ranges::contains(running, user))
        return fail(fault::busy, "An instance that uses the storage volume has started meanwhile; try again");
    return rewrite_users(now, move);
  });
  return {};
}

outcome<volume_place> destination_of(const snapshot& records, const header& head, const volume_place& from,
                                     schema::VolumePost::Reader post) {
  if (post.hasTarget()) return fail(fault::invalid, "A move within a server has no target");
  auto to = from;
  if (post.getName().size()) to.name = text(post.getName());
  if (post.getPool().size()) to.pool = text(post.getPool());
  if (auto project = text(post.getProject()); !project.empty()) {
    to.project = home_of(records, project, feature::volumes);
    TRY(judge_leaving(records, head, from, project, to));
  }
  TRY(check_new_volume(records, to));
  return to;
}

// Steps name a custom volume KIND/PROJECT_NAME, and no project has an underscore in its name.
volume_place place_in_step(const saga_step& step, std::string_view argument) {
  auto name = volume_named(get(step.args, argument)).name;
  auto line = name.find('_');
  return {name.substr(0, line), std::string{get(step.args, "pool")}, name.substr(line + 1)};
}

} // namespace

bool names_same_volume(schema::VolumePost::Reader post, const header& head, std::string_view pool,
                       std::string_view name) {
  auto stays = [](capnp::Text::Reader wanted, std::string_view now) {
    return wanted.size() == 0 || view(wanted) == now;
  };
  return stays(post.getName(), name) && stays(post.getPool(), pool) && stays(post.getProject(), head.project);
}

outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const move_volume& request) {
  if (!request.member.empty()) return plan_volume_departure(records, request);
  auto& head = request.request.head;
  auto from = place_of(records, *head, request.pool, request.name);
  auto record = TRY(find_volume(records, from));
  TRY(check_not_server_volume(record));
  auto to = TRY(request.request.body.read([&](auto post) { return destination_of(records, *head, from, post); }));
  auto config = record.read([](auto v) { return to_map(v.getConfig()); });
  auto content = content_of(record);
  drop_foreign_options(records, to.pool, config);
  TRY(check_volume_config(records, to.pool, content, config));
  bool renames = from.pool == to.pool;
  auto plan = volume_saga(from, head, "volume.move", renames ? "Renaming storage volume" : "Moving storage volume");
  plan->resources = {{"storage_volumes", {to.url()}}};
  add_volume_event(*plan, to, "storage-volume-renamed", {{"old_name", from.name}});
  TRY(from.project == to.project ? take_users_along(*plan, records, {from, to, head})
                                 : check_volume_unused(records, from));
  if (from.project != to.project || !renames) TRY(claim_volume(*plan, records, to, content, config, &from));
  if (renames) {
    plan->before.push_back(
        {"volume.rename", {{"pool", to.pool}, {"from", from.volume(content)}, {"to", to.volume(content)}}});
  } else {
    retire_content(*plan, records, from);
    plan->before.push_back(with_options(
        copy_step(to.pool, to.volume(content), from.pool, from.volume(content), std::string{get(config, "size")}),
        driver_options(config)));
    if (content == "iso") plan->before.back().args.emplace("iso", "true");
    plan->after.push_back({"volume.destroy", {{"pool", from.pool}, {"volume", from.volume(content)}}});
  }
  plan->commit.conditions = {unchanged(records, table::custom_volumes, from.key()),
                             absent(table::custom_volumes, to.key()), unchanged(records, table::pools, to.pool)};
  plan->commit.writes = {erase(table::custom_volumes, from.key()),
                         put(table::custom_volumes, to.key(), changed(record, [&](schema::VolumeSpec::Builder v) {
                               v.setName(to.name);
                               v.setPool(to.pool);
                               fill(v.initConfig(static_cast<unsigned>(config.size())), config);
                               v.setProject(to.project);
                             }))};
  plan->commit.renames.push_back({table::custom_volumes, from.key(), to.key()});
  move_snapshots(*plan, records, from, to);
  move_backups(*plan, records, from, to);
  return plan;
}

void apply_volume_renames(const snapshot& records, std::string_view project, device_map& devices) {
  if (std::ranges::none_of(devices, [](auto& each) { return is_custom_disk(each.second); })) return;
  records.scan(table::journal, "", [&](std::string_view id, std::string_view phase) {
    auto operation =
        phase == journal_committed ? load<schema::Operation>(records, table::operations, id) : std::nullopt;
    if (!operation || !operation->read([](auto o) { return view(o.getKind()) == "volume.move"; })) return true;
    for (auto& step : steps_of(*operation, false))
      if (step.kind == "volume.rename")
        volume_move{place_in_step(step, "from"), place_in_step(step, "to")}.rewrite(records, project, devices);
    return true;
  });
}

} // namespace troupe
