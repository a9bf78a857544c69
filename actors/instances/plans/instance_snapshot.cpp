#include "actors/instances/plans/instance_snapshot.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/config/snapshot_pattern.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/saved_state.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/root_volumes.hpp"
#include "actors/storage/attached_snapshots.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_options.hpp"
#include "messages/far_time.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

std::string url_of(const instance_facts& me, const std::string& name) { return me.url() + "/snapshots/" + name; }

std::shared_ptr<saga> new_saga(const instance_facts& me, const std::shared_ptr<const header>& head, std::string kind,
                               std::string description, const std::string& name) {
  auto plan = instance_saga(me, head, std::move(kind), std::move(description));
  plan->resources = {{"instances", {url_of_in("instances", me.project, me.name)}},
                     {"instances_snapshots", {url_of(me, name)}}};
  plan->admit = [id = me.id()](const snapshot& now) { // another member may take the instance over meanwhile
    return check_not_elsewhere(now, id).map([&] { return batch{{unchanged(now, table::instances, id)}}; });
  };
  return plan;
}

std::vector<std::string> names_of(const std::vector<snapshot_record>& taken) {
  std::vector<std::string> out;
  out.reserve(taken.size());
  for (auto& each : taken) out.push_back(each.read([](auto s) { return text(s.getName()); }));
  return out;
}

outcome<int64_t> expiry_of(schema::SnapshotsPost::Reader post, const expansion& effective) {
  if (post.getExpiresAt() != -1) return post.getExpiresAt();
  auto span = get(effective.config, "snapshots.expiry");
  if (span.empty()) return 0;
  auto when = later_by(now_seconds(), span);
  if (!when) return tl::unexpected{when.error()};
  return time_of_seconds(*when);
}

outcome<std::string> name_of(schema::SnapshotsPost::Reader post, const snapshot& records, const instance_facts& me,
                             const expansion& effective) {
  auto name = post.getName().size() ? outcome<std::string>{text(post.getName())}
                                    : next_snapshot_name(names_of(snapshots_of(records, me.project, me.name)),
                                                         get(effective.config, "snapshots.pattern"), now_seconds());
  if (!name) return name;
  TRY(check_plain_name("Snapshot", *name));
  return name;
}

// As a key, the description gets through backups and through LXD's migration protocol.
template <class Builder, class Config>
void set_described_config(Builder into, Config config, std::string_view description) {
  constexpr const char* key = "user.snapshot_description";
  auto keys = to_map(config);
  keys.erase(key);
  if (!description.empty()) keys[key] = description;
  fill(into.initConfig(static_cast<unsigned>(keys.size())), keys);
}

// A snapshot from before a protection must not lift it. That against a start fences the source of a failover.
snapshot_record with_protection_of(const instance_facts& me, const snapshot_record& taken) {
  auto config = config_in(taken);
  for (const auto& [key, value] : config_in(me.spec().value_or(spec_record{})))
    if (key.starts_with("security.protection.") && is_true(value)) config[key] = value;
  return with_config(taken, config);
}

message<schema::UpdateInstance> as_it_was(const snapshot_record& taken, const std::string& etag, bool from_state) {
  return taken.read([&](schema::SnapshotSpec::Reader was) {
    return message<schema::UpdateInstance>::make([&](schema::UpdateInstance::Builder put) {
      put.setArchitecture(was.getArchitecture());
      put.setDescription(was.getDescription());
      put.setEphemeral(was.getEphemeral());
      put.setProfiles(was.getProfiles());
      set_described_config(put, was.getConfig(), "");
      put.setDevices(was.getDevices());
      put.setEtag(etag);
      put.setRestore(was.getName());
      put.setStateful(from_state);
    });
  });
}

outcome<std::shared_ptr<saga>> plan_removal(const instance_facts& me, const snapshot& records,
                                            const change_snapshot& request, const snapshot_record& taken) {
  // The scheduler names the expiry that it has seen, because its request may wait behind other changes.
  if (auto seen = request->getExpiresAt(); seen != 0 && seen != taken.read([](auto s) { return s.getExpiresAt(); }))
    return fail(fault::precondition, "The snapshot is kept, because its expiry has changed");
  auto plan = new_saga(me, request.head, "snapshot.delete", "Deleting snapshot", text(request->getName()));
  remove_snapshot(*plan, records, me, *request.head, taken);
  if (TRY(includes_volumes(view(request->getDiskVolumesMode()))))
    TRY(remove_attached(*plan, records, {me.project, me.name, taken}));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_renaming(const instance_facts& me, const snapshot& records,
                                             const change_snapshot& request, const snapshot_record& taken) {
  TRY(check_plain_name("Snapshot", text(request->getNewName())));
  auto key = snapshot_key(me.project, me.name, text(request->getNewName()));
  if (records.get(table::snapshots, key))
    return fail(fault::already_exists, "Snapshot \"" + text(request->getNewName()) + "\" already exists");
  auto plan = new_saga(me, request.head, "snapshot.rename", "Renaming snapshot", text(request->getNewName()));
  plan->commit.writes = {
      erase(table::snapshots, snapshot_key(me.project, me.name, text(request->getName()))),
      put(table::snapshots, key, changed(taken, [&](auto s) { s.setName(text(request->getNewName())); })),
  };
  plan->commit.renames.push_back({table::snapshots, plan->commit.writes.front().key, key});
  plan->commit.events.push_back(lifecycle_event(*request.head, "instance", me.name, "instance-snapshot-renamed",
                                                url_of(me, text(request->getNewName())),
                                                {{"old_name", text(request->getName())}}));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_edit(const instance_facts& me, const change_snapshot& request,
                                         const snapshot_record& taken) {
  if (!text(request->getEtag()).empty() && text(request->getEtag()) != etag_of(taken.bytes()))
    return fail(fault::precondition, "The snapshot was changed in the meantime (ETag does not match)");
  auto plan = new_saga(me, request.head, "snapshot.update", "Updating snapshot", text(request->getName()));
  plan->commit.writes.push_back(put(table::snapshots, snapshot_key(me.project, me.name, text(request->getName())),
                                    changed(taken, [&](auto s) { s.setExpiresAt(request->getExpiresAt()); })));
  plan->commit.events.push_back(lifecycle_event(*request.head, "instance", me.name, "instance-snapshot-updated",
                                                url_of(me, text(request->getName()))));
  return plan;
}

// Several copies are of one moment only if the instance is paused from the first to the last.
outcome<void> copy_with_volumes(saga& plan, const snapshot& records, const instance_facts& me,
                                std::optional<copied_machine> runs, saga_step root, snapshot_record& taken) {
  auto earlier = std::exchange(plan.before, {});
  auto devices = TRY(snapshot_attached(plan, records, {me.project, me.name, taken}));
  auto copies = std::exchange(plan.before, std::move(earlier));
  if (runs && !copies.empty()) runs->at_once = false;
  copy_at_rest(plan, runs, std::move(root));
  auto root_copy = std::ranges::find(plan.before, "volume.copy", &saga_step::kind);
  plan.before.insert(root_copy + 1, copies.begin(), copies.end());
  taken = changed(taken, [&](schema::SnapshotSpec::Builder s) {
    fill(s.initAttachedVolumes(static_cast<unsigned>(devices.size())), devices);
  });
  return {};
}

} // namespace

snapshot_record make_snapshot(schema::InstanceSpec::Reader from, std::string_view name, int64_t expires_at,
                              int64_t last_used_at) {
  return snapshot_record::make([&](schema::SnapshotSpec::Builder s) {
    s.setName(std::string{name});
    s.setDescription(from.getDescription());
    s.setArchitecture(from.getArchitecture());
    s.setEphemeral(from.getEphemeral());
    s.setProfiles(from.getProfiles());
    s.setConfig(from.getConfig());
    s.setDevices(from.getDevices());
    s.setCreatedAt(now_ns());
    s.setExpiresAt(expires_at);
    s.setLastUsedAt(last_used_at);
    s.setPool(from.getPool());
    s.setVolume(make_uuid_v4());
    if (from.hasVolumeNotes()) s.setVolumeNotes(from.getVolumeNotes());
  });
}

outcome<std::shared_ptr<saga>> plan_snapshot(const instance_facts& me, const envelope<schema::SnapshotsPost>& request) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  TRY(check_snapshots_allowed(find_project(records, me.project)));
  return request.body.read([&](schema::SnapshotsPost::Reader post) -> outcome<std::shared_ptr<saga>> {
    return spec->read([&](schema::InstanceSpec::Reader is) -> outcome<std::shared_ptr<saga>> {
      bool stateful = post.getStateful();
      TRY(stateful ? check_savable(me, is) : outcome<void>{});
      // One whose state is saved stands still meanwhile.
      auto runs = stateful ? outcome<std::optional<copied_machine>>{std::nullopt} : find_copied(records, is);
      if (!runs) return tl::unexpected{runs.error()};
      auto effective = expand(records, is);
      auto name = name_of(post, records, me, effective);
      if (!name) return tl::unexpected{name.error()};
      auto key = snapshot_key(me.project, me.name, *name);
      if (records.get(table::snapshots, key))
        return fail(fault::already_exists, "Snapshot \"" + *name + "\" already exists");
      auto expires_at = expiry_of(post, effective);
      if (!expires_at) return tl::unexpected{expires_at.error()};
      auto used_at = me.status.read([](auto status) { return status.getLastUsedAt(); });
      auto taken = changed(make_snapshot(is, *name, *expires_at, used_at), [&](schema::SnapshotSpec::Builder s) {
        set_described_config(s, is.getConfig(), view(post.getDescription()));
        s.setScheduled(post.getScheduled());
        s.setStateful(stateful);
      });
      auto plan = new_saga(me, request.head, "snapshot.create", "Snapshotting instance", *name);
      if (stateful) plan->before.push_back(step_of(me, "instance.save"));
      auto root = copy_step(text(is.getPool()), volume_of(taken), text(is.getPool()), me.volume());
      root.args.emplace("snapshot", taken.read([](auto s) { return text(s.getName()); }));
      if (TRY(includes_volumes(view(post.getDiskVolumesMode()))))
        TRY(copy_with_volumes(*plan, records, me, *runs, std::move(root), taken));
      else
        copy_at_rest(*plan, *runs, std::move(root));
      if (stateful) plan->after.push_back(wake_step(me.target()));
      plan->commit.conditions.push_back(absent(table::snapshots, key));
      plan->commit.writes.push_back(put(table::snapshots, key, taken));
      plan->commit.events.push_back(
          lifecycle_event(*request.head, "instance", me.name, "instance-snapshot-created", url_of(me, *name)));
      return plan;
    });
  });
}

outcome<std::shared_ptr<saga>> plan_snapshot_change(const instance_facts& me, const change_snapshot& request) {
  auto records = me.services.db.read();
  auto key = snapshot_key(me.project, me.name, text(request->getName()));
  auto taken = load<schema::SnapshotSpec>(records, table::snapshots, key);
  if (!taken) return fail(fault::not_found, "Snapshot not found");
  auto plan = request->getVerb() == mail::Edit::REMOVE   ? plan_removal(me, records, request, *taken)
              : request->getVerb() == mail::Edit::RENAME ? plan_renaming(me, records, request, *taken)
                                                         : plan_edit(me, request, *taken);
  if (plan) (*plan)->commit.conditions.push_back(unchanged(records, table::snapshots, key));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_restore(const instance_facts& me, const envelope<schema::UpdateInstance>& request) {
  auto [name, etag, stateful] = request.body.read([](schema::UpdateInstance::Reader put) {
    return std::tuple{text(put.getRestore()), text(put.getEtag()), put.getStateful()};
  });
  if (name.starts_with(me.name + "/")) name.erase(0, me.name.size() + 1); // as the stock client calls it
  auto records = me.services.db.read();
  auto key = snapshot_key(me.project, me.name, name);
  auto taken = load<schema::SnapshotSpec>(records, table::snapshots, key);
  if (!taken) return fail(fault::not_found, "Snapshot not found");
  bool from_state = stateful && taken->read([](auto s) { return s.getStateful(); });
  auto plan = plan_change(me, {as_it_was(with_protection_of(me, *taken), etag, from_state), request.head}, true);
  if (!plan) return plan;
  auto& work = **plan;
  work.kind = "instance.restore";
  work.description = "Restoring snapshot";
  work.commit.conditions.push_back(unchanged(records, table::snapshots, key));
  work.commit.events = {
      lifecycle_event(*request.head, "instance", me.name, "instance-restored", me.url(), {{"snapshot", name}})};
  auto pool = taken->read([](auto s) { return text(s.getPool()); });
  auto copy = me.volume() + "." + make_uuid_v4();
  auto size = taken->read([&](schema::SnapshotSpec::Reader was) {
    auto effective =
        expand(records, me.project, to_vector(was.getProfiles()), to_map(was.getConfig()), to_map(was.getDevices()));
    return std::string{get(*root_disk(effective.devices), "size")};
  });
  work.before = {
      {"volume.copy",
       {{"pool", pool}, {"from", volume_of(*taken)}, {"volume", copy}, {"size", size}, {"replaces", "true"}}}};
  auto own = notes_of(*load<schema::InstanceSpec>(records, table::instances, me.id())).config;
  work.before[0] = with_options(std::move(work.before[0]), driver_options(own));
  if (TRY(request.body.read([](auto put) { return includes_volumes(view(put.getRestoreDiskVolumesMode())); })))
    TRY(restore_attached(work, records, {me.project, me.name, *taken}));
  if (!is_down(me.state)) work.before.push_back(halt_step(me.target(), temporary_stop, "restore"));
  add_replacement(work, me, pool, copy);
  if (from_state ||
      !is_down(me.state)) // the restore stands if the start fails, for example because its address is in use
    work.after.push_back(boot_after_commit_step(me.target(), from_state));
  if (from_state) work.after.push_back(wake_step(me.target()));
  return plan;
}

void remove_snapshot(saga& plan, const snapshot& records, const instance_facts& me, const header& head,
                     const snapshot_record& taken) {
  auto [name, pool] = taken.read([](auto s) { return std::pair{text(s.getName()), text(s.getPool())}; });
  auto key = snapshot_key(me.project, me.name, name);
  plan.commit.conditions.push_back(unchanged(records, table::snapshots, key));
  plan.commit.writes.push_back(erase(table::snapshots, key));
  plan.commit.events.push_back(
      lifecycle_event(head, "instance", me.name, "instance-snapshot-deleted", url_of(me, name)));
  plan.after.push_back({"volume.destroy", {{"pool", pool}, {"volume", volume_of(taken)}}});
}

void forget_snapshots(saga& plan, const snapshot& records, const instance_facts& me) {
  for (auto& taken : snapshots_of(records, me.project, me.name)) {
    auto [name, pool] = taken.read([](auto s) { return std::pair{text(s.getName()), text(s.getPool())}; });
    plan.commit.writes.push_back(erase(table::snapshots, snapshot_key(me.project, me.name, name)));
    plan.after.push_back({"volume.destroy", {{"pool", pool}, {"volume", volume_of(taken)}}});
  }
}

} // namespace troupe
