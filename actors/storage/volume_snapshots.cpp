#include "actors/storage/volume_snapshots.hpp"

#include "actors/config/project_keys.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/config/snapshot_pattern.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/names.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_plans.hpp"
#include "messages/far_time.hpp"
#include "messages/nic_kind.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe {
namespace {

using plan_ptr = std::shared_ptr<saga>;

std::string name_of(const volume_snapshot& taken) {
  return taken.read([](auto s) { return text(s.getName()); });
}

std::string url_of(const volume_place& of, const std::string& name) {
  auto plain = "/1.0/storage-pools/" + of.pool + "/volumes/custom/" + of.name + "/snapshots/" + name;
  return of.project == "default" ? plain : plain + "?project=" + of.project;
}

plan_ptr snapshot_saga(const volume_place& of, const std::shared_ptr<const header>& head, std::string kind,
                       std::string description, const std::string& name) {
  auto plan = volume_saga(of, head, std::move(kind), std::move(description));
  plan->resources.push_back({"storage_volume_snapshots", {url_of(of, name)}});
  return plan;
}

void tell_of_snapshot(saga& plan, const volume_place& of, const std::string& name, const char* action,
                      config_map context = {}) {
  context.emplace("type", "custom");
  plan.commit.events.push_back(
      lifecycle_event(*plan.head, "storage-volume", of.pool + "/custom/" + of.name, action, url_of(of, name), context));
}

outcome<std::string> new_name(const snapshot& records, const volume_place& of, std::string_view wanted,
                              const config_map& config) {
  std::vector<std::string> names;
  for (auto& each : snapshots_of(records, of)) names.push_back(name_of(each));
  auto name = wanted.empty() ? next_snapshot_name(names, get(config, "snapshots.pattern"), now_seconds())
                             : outcome<std::string>{std::string{wanted}};
  if (!name) return name;
  TRY(check_plain_name("Snapshot", *name));
  if (std::find(names.begin(), names.end(), *name) != names.end())
    return fail(fault::already_exists, "Snapshot \"" + *name + "\" already exists");
  return name;
}

outcome<int64_t> expiry_of(int64_t given, const config_map& config) {
  if (given != -1) return given;
  auto span = get(config, "snapshots.expiry");
  if (span.empty()) return 0;
  auto when = later_by(now_seconds(), span);
  return when ? outcome<int64_t>{time_of_seconds(*when)} : tl::unexpected{when.error()};
}

outcome<plan_ptr> plan_rename(const snapshot& records, const volume_place& of, const change_volume_snapshot& request,
                              const volume_snapshot& taken) {
  TRY(check_plain_name("Snapshot", request.new_name));
  auto to = volume_snapshot_key(of, request.new_name);
  if (records.get(volume_snapshots_table, to))
    return fail(fault::already_exists, "Snapshot \"" + request.new_name + "\" already exists");
  auto plan =
      snapshot_saga(of, request.head, "volume.snapshot.rename", "Renaming storage volume snapshot", request.new_name);
  plan->commit.conditions.push_back(absent(volume_snapshots_table, to));
  plan->commit.writes = {
      erase(volume_snapshots_table, volume_snapshot_key(of, request.snapshot)),
      put(volume_snapshots_table, to, changed(taken, [&](auto s) { s.setName(request.new_name); })),
  };
  plan->commit.renames.push_back({volume_snapshots_table, volume_snapshot_key(of, request.snapshot), to});
  tell_of_snapshot(*plan, of, request.new_name, "storage-volume-snapshot-renamed", {{"old_name", request.snapshot}});
  return plan;
}

outcome<plan_ptr> plan_edit(const volume_place& of, const change_volume_snapshot& request,
                            const volume_snapshot& taken) {
  if (!request.etag.empty() && request.etag != etag_of(taken.bytes()))
    return fail(fault::precondition, "The snapshot was changed in the meantime (ETag does not match)");
  TRY(check_text("description", request.description.value_or("")));
  auto plan =
      snapshot_saga(of, request.head, "volume.snapshot.update", "Updating storage volume snapshot", request.snapshot);
  plan->commit.writes.push_back(put(volume_snapshots_table, volume_snapshot_key(of, request.snapshot),
                                    changed(taken, [&](schema::VolumeSnapshotSpec::Builder s) {
                                      if (request.description) s.setDescription(*request.description);
                                      if (request.expires_at) s.setExpiresAt(*request.expires_at);
                                    })));
  tell_of_snapshot(*plan, of, request.snapshot, "storage-volume-snapshot-updated");
  return plan;
}

bool has_snapshot(const std::vector<volume_snapshot>& all, const volume_snapshot& one) {
  auto identity = [](const volume_snapshot& each) {
    return each.read([](auto s) { return std::pair{text(s.getName()), s.getCreatedAt()}; });
  };
  return std::ranges::contains(all, identity(one), identity);
}

} // namespace

std::string volume_snapshot_key(const volume_place& of, std::string_view name) {
  return of.key() + '/' + std::string{name};
}

std::vector<volume_snapshot> snapshots_of(const snapshot& records, const volume_place& of) {
  return load_by_age<schema::VolumeSnapshotSpec>(records, volume_snapshots_table, volume_snapshot_key(of, ""));
}

outcome<volume_snapshot> find_volume_snapshot(const snapshot& records, const volume_place& of, std::string_view name) {
  auto taken = load<schema::VolumeSnapshotSpec>(records, volume_snapshots_table, volume_snapshot_key(of, name));
  return taken ? outcome<volume_snapshot>{*taken} : fail(fault::not_found, "Storage volume snapshot not found");
}

std::string volume_of(const volume_snapshot& taken) {
  // Custom ones keep the owner and mode of their root. No volume's own name is without "PROJECT_".
  return taken.read([](auto s) {
    return (is_disk(view(s.getContentType())) ? "disks/snapshot-" : "custom/snapshot-") + text(s.getVolume());
  });
}

outcome<void> check_of_one_moment(const snapshot& records, const volume_place& of, std::string_view content,
                                  const std::string& to_pool) {
  if (content != "block") return {};
  auto pool = load<schema::PoolSpec>(records, table::pools, of.pool);
  bool at_once = pool && traits_of(pool->read([](auto p) { return text(p.getDriver()); })).snapshots;
  if (of.pool == to_pool && at_once) return {};
  return check_no_running_user(records, of);
}

outcome<std::string> add_volume_snapshot(saga& plan, const snapshot& records, const volume_record& record,
                                         const new_volume_snapshot& wanted) {
  auto of = place_of(record);
  TRY(check_not_server_volume(record));
  TRY(check_snapshots_allowed(find_project(records, of.project)));
  auto config = record.read([](auto v) { return to_map(v.getConfig()); });
  auto content = content_of(record);
  auto name = TRY(new_name(records, of, wanted.name, config));
  auto expires_at = TRY(expiry_of(wanted.expires_at, config));
  auto taken = volume_snapshot::make([&](schema::VolumeSnapshotSpec::Builder s) {
    s.setName(name);
    s.setDescription(wanted.description);
    s.setContentType(content);
    s.setCreatedAt(wanted.created_at);
    s.setExpiresAt(expires_at);
    fill(s.initConfig(static_cast<unsigned>(config.size())), config);
    s.setVolume(make_uuid_v4());
  });
  plan.before.push_back(copy_step(of.pool, volume_of(taken), of.pool, of.volume(content)));
  plan.before.back().args.emplace("snapshot", name);
  auto key = volume_snapshot_key(of, name);
  plan.commit.conditions.push_back(absent(volume_snapshots_table, key));
  plan.commit.conditions.push_back(unchanged(records, table::custom_volumes, of.key()));
  plan.commit.writes.push_back(put(volume_snapshots_table, key, taken));
  tell_of_snapshot(plan, of, name, "storage-volume-snapshot-created");
  return name;
}

outcome<plan_ptr> plan_of(const snapshot& records, const snapshot_volume& request) {
  auto& head = request.request.head;
  auto of = place_of(records, *head, request.pool, request.name);
  auto record = TRY(find_volume(records, of));
  auto wanted = request.request.body.read([](schema::VolumeSnapshotsPost::Reader post) {
    return new_volume_snapshot{text(post.getName()), text(post.getDescription()), now_ns(), post.getExpiresAt()};
  });
  TRY(check_text("description", wanted.description));
  auto plan = volume_saga(of, head, "volume.snapshot.create", "Creating storage volume snapshot");
  auto name = TRY(add_volume_snapshot(*plan, records, record, wanted));
  TRY(check_of_one_moment(records, of, content_of(record), of.pool));
  plan->resources.push_back({"storage_volume_snapshots", {url_of(of, name)}});
  return plan;
}

outcome<plan_ptr> plan_of(const snapshot& records, const change_volume_snapshot& request) {
  auto of = place_of(records, *request.head, request.pool, request.name);
  auto taken = TRY(find_volume_snapshot(records, of, request.snapshot));
  using verb = change_volume_snapshot::verb;
  if (request.what == verb::remove) {
    // The scheduler names the expiry that it has seen, because its request may wait behind other changes.
    if (request.expires_at && *request.expires_at != taken.read([](auto s) { return s.getExpiresAt(); }))
      return fail(fault::precondition, "The snapshot is kept, because its expiry has changed");
    auto plan =
        snapshot_saga(of, request.head, "volume.snapshot.delete", "Deleting storage volume snapshot", request.snapshot);
    add_snapshot_removal(*plan, records, of, taken);
    return plan;
  }
  auto plan =
      TRY(request.what == verb::rename ? plan_rename(records, of, request, taken) : plan_edit(of, request, taken));
  plan->commit.conditions.push_back(
      unchanged(records, volume_snapshots_table, volume_snapshot_key(of, request.snapshot)));
  return plan;
}

void add_snapshot_removal(saga& plan, const snapshot& records, const volume_place& of, const volume_snapshot& taken) {
  auto key = volume_snapshot_key(of, name_of(taken));
  plan.commit.conditions.push_back(unchanged(records, volume_snapshots_table, key));
  plan.commit.writes.push_back(erase(volume_snapshots_table, key));
  plan.after.push_back({"volume.destroy", {{"pool", of.pool}, {"volume", volume_of(taken)}}});
  tell_of_snapshot(plan, of, name_of(taken), "storage-volume-snapshot-deleted");
}

void add_volume_restore(saga& plan, const snapshot& records, const volume_record& record,
                        const volume_snapshot& taken) {
  auto where = place_of(record);
  auto volume = where.volume(content_of(record));
  auto copy = volume + '.' + make_uuid_v4();
  auto size = record.read([](auto v) { return std::string{get(to_map(v.getConfig()), "size")}; });
  retire_content(plan, records, where);
  plan.before.push_back(
      {"volume.copy",
       {{"pool", where.pool}, {"from", volume_of(taken)}, {"volume", copy}, {"size", size}, {"replaces", "true"}}});
  plan.commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  plan.commit.conditions.push_back(
      unchanged(records, volume_snapshots_table, volume_snapshot_key(where, name_of(taken))));
  add_volume_event(plan, where, "storage-volume-restored", {{"snapshot", name_of(taken)}});
  plan.after.push_back({"volume.replace", {{"pool", where.pool}, {"volume", volume}, {"by", copy}}});
}

outcome<plan_ptr> plan_volume_restore(const snapshot& records, const volume_place& where, const volume_record& record,
                                      std::string_view snapshot_name, const std::shared_ptr<const header>& head) {
  auto own = where.name + '/';
  std::string name{snapshot_name.starts_with(own) ? snapshot_name.substr(own.size()) : snapshot_name};
  auto taken = TRY(find_volume_snapshot(records, where, name));
  auto plan = snapshot_saga(where, head, "volume.restore", "Restoring storage volume", name);
  TRY(require_no_running_user(*plan, records, where));
  add_volume_restore(*plan, records, record, taken);
  return plan;
}

outcome<void> copy_snapshots(saga& plan, const snapshot& records, const volume_place& from, const volume_place& to) {
  auto wanted = snapshots_of(records, from), there = snapshots_of(records, to);
  if (!wanted.empty()) TRY(check_snapshots_allowed(find_project(records, to.project)));
  for (auto& each : there)
    if (!has_snapshot(wanted, each)) add_snapshot_removal(plan, records, to, each);
  for (auto& each : wanted) {
    if (has_snapshot(there, each)) continue;
    auto copy = changed(each, [](schema::VolumeSnapshotSpec::Builder s) { s.setVolume(make_uuid_v4()); });
    auto key = volume_snapshot_key(to, name_of(each));
    plan.before.push_back(copy_step(to.pool, volume_of(copy), from.pool, volume_of(each)));
    plan.commit.conditions.push_back(
        unchanged(records, volume_snapshots_table, volume_snapshot_key(from, name_of(each))));
    plan.commit.conditions.push_back(unchanged(records, volume_snapshots_table, key));
    plan.commit.writes.push_back(put(volume_snapshots_table, key, copy));
  }
  return {};
}

void move_snapshots(saga& plan, const snapshot& records, const volume_place& from, const volume_place& to) {
  // An instance that snapshots its volumes does not wait for its turn among their changes.
  also_admit(plan, [from, planned = snapshots_of(records, from).size()](const snapshot& now) -> outcome<batch> {
    if (snapshots_of(now, from).size() == planned) return batch{};
    return fail(fault::busy, "The snapshots of the storage volume have changed meanwhile; try again");
  });
  for (auto& each : snapshots_of(records, from)) {
    auto key = volume_snapshot_key(from, name_of(each));
    auto moved = each;
    if (from.pool != to.pool) {
      moved = changed(each, [](schema::VolumeSnapshotSpec::Builder s) { s.setVolume(make_uuid_v4()); });
      plan.before.push_back(copy_step(to.pool, volume_of(moved), from.pool, volume_of(each)));
      plan.after.push_back({"volume.destroy", {{"pool", from.pool}, {"volume", volume_of(each)}}});
    }
    plan.commit.conditions.push_back(unchanged(records, volume_snapshots_table, key));
    plan.commit.writes.push_back(erase(volume_snapshots_table, key));
    plan.commit.writes.push_back(put(volume_snapshots_table, volume_snapshot_key(to, name_of(each)), moved));
  }
}

void remove_snapshots(saga& plan, const snapshot& records, const volume_place& of) {
  for (auto& each : snapshots_of(records, of)) {
    auto key = volume_snapshot_key(of, name_of(each));
    plan.commit.conditions.push_back(unchanged(records, volume_snapshots_table, key));
    plan.commit.writes.push_back(erase(volume_snapshots_table, key));
    plan.after.push_back({"volume.destroy", {{"pool", of.pool}, {"volume", volume_of(each)}}});
  }
}

} // namespace troupe
