#include "actors/instances/plans/instance_import.hpp"

#include "actors/config/cloud_init_id.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/instances/instances.hpp"
#include "actors/instances/plans/arrivals.hpp"
#include "actors/instances/plans/inherited_ids.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/instances/plans/snapshot_order.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/id_ranges.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/image/archives.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/instance_steps.capnp.h"
#include "messages/try.hpp"
#include "persist/log_record.hpp"
#include "runtime/base/uuid.hpp"

#include <set>

namespace troupe {
namespace {

bool is_one_ones(std::string_view key) {
  return key.starts_with("volatile.") &&
         (key.ends_with(".hwaddr") || key.ends_with(".host_name") || key == "volatile.uuid");
}

/// What other instances have by now, and what is not taken a second time.
class taken_things {
public:
  /// `records` must outlive it.
  explicit taken_things(const snapshot& records) : records_{records} {
    for (const auto& entry : all_trash(records))
      entry.read([&](schema::TrashEntry::Reader e) {
        if (e.getType() == "instance")
          trashed_uuids_.insert(
              config_in(spec_record::from_bytes(to_string(e.getRecords()[0].getValue())))["volatile.uuid"]);
      });
  }

  void leave_to_others(config_map& config) const {
    std::erase_if(config, [&](auto& entry) {
      return is_one_ones(entry.first) &&
             (trashed_uuids_.contains(entry.second) || has(identifier_mention(entry.second)));
    });
  }
  bool has_id(uint64_t id) const { return has(instance_id_mention(id)); }

private:
  bool has(const mention& what) const { return !candidate_keys(records_, table::instances, what).empty(); }

  const snapshot& records_;
  std::set<std::string> trashed_uuids_;
};

bool overlaps_any(id_range range, const id_range_list& taken, uint32_t shared_base) {
  return std::ranges::any_of(taken, [&](const auto& each) {
    auto [first, size] = each;
    return first != shared_base && range.host < uint64_t{first} + size && first < uint64_t{range.host} + range.size;
  });
}

outcome<void> lay_over(device_map& devices, const device_map& effective, const device_map& changes) {
  for (auto& [name, change] : changes) {
    auto known = effective.find(name);
    if (known == effective.end()) return fail(fault::invalid, "The backup has no device \"" + name + "\" to override");
    auto& device = devices.try_emplace(name, known->second).first->second;
    for (auto& [key, value] : change) device.insert_or_assign(key, value);
  }
  return {};
}

template <class Reader>
instance_draft draft_of(const import_backup& request, Reader from) {
  auto type = request.index->what.instance.read([](auto i) { return i.getType(); });
  return {request.head->project,    "", type, to_vector(from.getProfiles()), to_map(from.getConfig()),
          to_map(from.getDevices())};
}

outcome<void> apply_changes(const snapshot& records, const project_facts& in, const import_backup& request,
                            instance_draft& to) {
  auto effective = [&] {
    return expand_at(records, in.home_of(feature::profiles), to.profiles, {}, to.devices).devices;
  };
  if (auto done = lay_over(to.devices, effective(), request.devices); !done) return done;
  auto pool = request.pool;
  auto now = effective();
  auto root = root_disk(now);
  if (pool.empty() && (!root || !records.get(table::pools, get(*root, "pool"))))
    pool = pool_for(records, in, request.index->pool);
  if (pool.empty() || (request.pool.empty() && !records.get(table::pools, pool)))
    return {}; // the judgement says what is missing
  if (!records.get(table::pools, pool)) return fail(fault::not_found, "Storage pool \"" + pool + "\" not found");
  if (!root) now.insert_or_assign("root", config_map{{"type", "disk"}, {"path", "/"}});
  to.devices = with_root_in(now, std::move(to.devices), pool);
  return {};
}

message<schema::CreateInstance> creation_of(const import_backup& request, const instance_draft& of) {
  return request.index->what.instance.read([&](schema::InstanceSpec::Reader is) {
    return message<schema::CreateInstance>::make([&](schema::CreateInstance::Builder post) {
      post.setName(request.name.empty() ? request.index->name : request.name);
      post.setArchitecture(is.getArchitecture());
      post.setDescription(is.getDescription());
      post.setEphemeral(is.getEphemeral());
      post.setType(is.getType());
      post.initSource().setType("none");
      fill(post.initProfiles(static_cast<unsigned>(of.profiles.size())), of.profiles);
      fill(post.initConfig(static_cast<unsigned>(of.config.size())), of.config);
      fill(post.initDevices(static_cast<unsigned>(of.devices.size())), of.devices);
    });
  });
}

outcome<void> add_snapshots(saga& plan, const snapshot& records, const project_facts& in, const import_backup& request,
                            const std::string& instance, const std::string& pool, started_import& begun) {
  if (request.index->what.snapshots.empty()) return {};
  if (auto good = check_snapshots_allowed(in); !good) return good;
  std::set<std::string> names;
  snapshot_order order;
  for (auto& each : request.index->what.snapshots) {
    auto name = each.read([](auto s) { return text(s.getName()); });
    auto to = each.read([&](auto s) { return draft_of(request, s); });
    if (auto done = apply_changes(records, in, request, to); !done) return done;
    std::erase_if(to.config, [](auto& entry) { return entry.first.starts_with("volatile."); });
    if (auto good = check_plain_name("Snapshot", name); !good) return good;
    if (auto good = judge_snapshot(records, to); !good) return good;
    if (!names.insert(name).second) return fail(fault::invalid, "The backup has two snapshots \"" + name + "\"");
    auto* found = request.found ? &request.found->snapshots[names.size() - 1] : nullptr;
    record_disk_idmap(to.config, get(request.index->idmaps, name));
    if (found) to.config.insert(found->own.begin(), found->own.end());
    auto kept = changed(each, [&](schema::SnapshotSpec::Builder s) {
      fill(s.initConfig(static_cast<unsigned>(to.config.size())), to.config);
      fill(s.initDevices(static_cast<unsigned>(to.devices.size())), to.devices);
      s.setPool(pool);
      s.setVolume(found ? volume_named(found->volume).name : make_uuid_v4());
      s.setScheduled(found && found->scheduled);
      s.setSize(-1);
      s.setCreatedAt(order.next_date(s.getCreatedAt()));
    });
    plan.before.push_back({found ? "volume.check" : "volume.create",
                           {{"pool", pool}, {"volume", volume_of(kept)}, {"deferred", "true"}}});
    plan.commit.writes.push_back(put(table::snapshots, snapshot_key(in.name, instance, name), kept));
    begun.volumes.push_back({name, volume_named(volume_of(kept)), std::string{get(request.index->idmaps, name, "[]")}});
  }
  return {};
}

// Whether it may have those of before: it is isolated, nobody has said which ids it gets, and they are free.
bool may_keep_ids(const services& with, const snapshot& records, schema::InstanceSpec::Reader spec, id_range was,
                  const id_range_list& taken) {
  auto config = expand(records, spec).config;
  if (keeps_whole_range(with.ids, was, config)) return true;
  if (!is_true(get(config, "security.idmap.isolated")) || !get(config, "security.idmap.base").empty()) return false;
  bool ours = was.host >= uint64_t{with.ids.host} + 65536 &&
              uint64_t{was.host} + was.size <= uint64_t{with.ids.host} + with.ids.size;
  return ours && was.size == spec.getIdmapSize() && !overlaps_any(was, taken, with.ids.host);
}

// It is the one that it was: what the host and cloud-init know it by goes on, and if it runs, its ids are in use.
void keep_self(const services& with, const snapshot& records, schema::InstanceSpec::Builder spec,
               const found_instance& found, const taken_things& taken) {
  auto own = found.own, config = to_map(spec.asReader().getConfig());
  taken.leave_to_others(own);
  for (auto& [key, value] : own) config.insert_or_assign(key, value);
  fill(spec.initConfig(static_cast<unsigned>(config.size())), config);
  if (found.id > 0 && !taken.has_id(found.id)) spec.setId(found.id);
  if (!may_keep_ids(with, records, spec.asReader(), found.ids, id_ranges_in_use(records))) return;
  spec.setIdmapBase(found.ids.host);
  spec.setIdmapSize(found.ids.size);
}

// A VM learns by its generation ID that it has gone back in time.
spec_record with_identity_of_backup(const spec_record& record, const backup_description& what,
                                    const taken_things& taken) {
  auto former = config_in(what.instance), config = config_in(record);
  taken.leave_to_others(former);
  config.insert(former.extract(qemu::machine_type_key));
  if (is_uuid(former["volatile.uuid"])) {
    auto fresh = std::exchange(config["volatile.uuid"], former["volatile.uuid"]);
    if (what.is_machine()) config[qemu::generation_key] = fresh;
  }
  return with_config(record, config);
}

spec_record with_cloud_init_id(const snapshot& records, const spec_record& record, const import_backup& request) {
  auto config = config_in(record),
       former = request.found ? request.found->own : config_in(request.index->what.instance);
  record.read([&](schema::InstanceSpec::Reader spec) {
    if (config["volatile.uuid"] == former["volatile.uuid"] && view(spec.getName()) == request.index->name)
      keep_cloud_init_id(config, former);
    if (view(spec.getName()) != request.index->name) config.erase("oci.dns.aliases");
    settle_volatile(text(spec.getName()), config, with_ports(records, expand(records, spec)));
  });
  return with_config(record, config);
}

// Adds what a request to create an instance cannot say: its age, its saved state and its volume's notes.
spec_record complete_record(saga& plan, const services& with, const snapshot& records, const import_backup& request,
                            const taken_things& taken, const volume_notes& notes) {
  int64_t made = request.index->what.instance.read([](auto i) { return i.getCreatedAt(); });
  bool stateful = request.index->what.instance.read([](auto i) { return i.getStateful(); });
  auto is_record = [](auto& each) { return each.where == table::instances && each.value; };
  auto at = std::find_if(plan.commit.writes.begin(), plan.commit.writes.end(), is_record);
  auto record = changed(spec_record::from_bytes(*at->value), [&](schema::InstanceSpec::Builder spec) {
    if (made > 0) spec.setCreatedAt(made);
    spec.setStateful(stateful && spec.getType() == schema::InstanceType::VIRTUAL_MACHINE);
    if (request.found)
      keep_self(with, records, spec, *request.found, taken);
    else
      keep_self(with, records, spec, {.ids = request.ids}, taken);
  });
  record = with_notes(record, notes);
  if (!request.found) record = with_recorded_idmap(record, get(request.index->idmaps, ""));
  if (!request.found) record = with_identity_of_backup(record, request.index->what, taken);
  record = with_cloud_init_id(records, record, request);
  at->value = std::string{record.bytes()};
  return record;
}

// Its volumes are there: they are looked at, and whether it runs.
outcome<void> take_found(saga& plan, const import_backup& request, const spec_record& record) {
  auto& volume = plan.before.front();
  if (get(volume.args, "volume") != request.found->volume)
    return fail(fault::invalid, "Its volume is " + request.found->volume +
                                    ", which does not match the instance's name in project \"" + request.head->project +
                                    '"');
  volume = {"volume.check", {{"pool", request.pool}, {"volume", request.found->volume}}};
  plan.kind = "instance.recover";
  plan.description = "Recovering instance";
  plan.before.push_back(
      typed_step<mail::FindStep>("instance.find", [&](auto step) { step.setProject(request.head->project); }));
  plan.input = std::make_shared<const spec_record>(record);
  return {};
}

} // namespace

outcome<std::shared_ptr<saga>> plan_import(const services& with, const import_backup& request, uint64_t id) {
  auto records = with.db.read();
  auto in = find_project(records, request.head->project);
  auto to = request.index->what.instance.read([&](auto i) { return draft_of(request, i); });
  taken_things taken{records};
  taken.leave_to_others(to.config);
  if (auto done = apply_changes(records, in, request, to); !done) return tl::unexpected{done.error()};
  if (to.type == schema::InstanceType::VIRTUAL_MACHINE) // only LXD's backups have a vsock id
    to.config.insert({{"image.vm_layout", to.config.contains("volatile.vsock_id") ? "lxd" : "legacy"},
                      {qemu::vm_serials_key, qemu::serials_of_foreign(to.config)}});
  auto plan = plan_recreate(with, {creation_of(request, to), request.head}, id);
  if (!plan) return plan;
  auto& work = **plan;
  auto record = work.entity.substr(work.entity.find('/') + 1);
  auto name = record.substr(record.find('/') + 1);
  auto made = work.before.front().args; // of the volume
  auto pool = std::string{get(made, "pool")};
  if (request.index->optimized) TRY(check_optimized_import(records, request.head->who, pool, request.index->backend));
  work.kind = "instance.import";
  work.description = "Restoring backup";
  work.may_cancel = true;
  work.before.front().args.emplace("deferred", "true");
  started_import begun{request, {}};
  if (auto done = add_snapshots(work, records, in, request, name, pool, begun); !done)
    return tl::unexpected{done.error()};
  begun.volumes.push_back({"", volume_named(get(made, "volume")), std::string{get(request.index->idmaps, "", "[]")}});
  auto notes = notes_of(request.index->what.instance);
  auto options = TRY(adopt_options(records, pool, notes.config));
  auto record_now = complete_record(work, with, records, request, taken, notes);
  work.commit.writes.push_back(put_id({table::instances, record}, continued_id(request.head->former_id)));
  if (request.found) {
    if (auto done = take_found(work, request, record_now); !done) return tl::unexpected{done.error()};
    return plan;
  }
  work.input = std::make_shared<const started_import>(std::move(begun));
  made.erase("volume");
  made.insert({{"project", request.head->project}, {"name", name}});
  work.before.push_back(with_options({"backup.unpack", std::move(made)}, options));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_restore_from_backup(const instance_facts& me, const restore_from_backup& request) {
  if (!is_down(me.state))
    return fail(fault::wrong_state, "The instance is running; stop it, or restore the backup under another name");
  auto plan = TRY(plan_change(me, request, true));
  auto records = me.services.db.read();
  auto& own = *std::ranges::find(plan->commit.writes, table::instances, &write::where);
  std::string idmap{get(request.backup.index->idmaps, "", "[]")};
  auto record =
      with_cloud_init_id(records, with_recorded_idmap(spec_record::from_bytes(*own.value), idmap), request.backup);
  own = put(own.where, own.key, record);
  auto root = *root_disk(record.read([&](auto s) { return expand(records, s); }).devices);
  auto options = TRY(initial_options(records, root));
  auto notes = notes_of(record);
  options.merge(TRY(adopt_options(records, root["pool"], notes.config)));
  auto fresh = me.volume() + '.' + make_uuid_v4();
  auto create = with_options(make_volume_step(me.type, root["pool"], fresh, "", root["size"]), options);
  auto unpack = step_of(me, "backup.unpack", create.args);
  unpack.args.erase("volume");
  create.args.emplace("deferred", "true");
  plan->kind = "instance.restore";
  plan->description = "Restoring backup";
  plan->may_cancel = true;
  plan->before = {create, unpack};
  plan->input =
      std::make_shared<const started_import>(started_import{request.backup, {{"", volume_named(fresh), idmap}}});
  plan->commit.events = {lifecycle_event(*request.head, "instance", me.name, "instance-restored", me.url())};
  add_replacement(*plan, me, root["pool"], fresh);
  return plan;
}

spec_record with_identity(const services& with, const snapshot& records, const spec_record& record,
                          const config_map& keys, id_range ids) {
  auto present = ids_in_record(record);
  bool has_range = (ids.host == present.host && ids.size == present.size) ||
                   !record.read([&](auto s) { return may_keep_ids(with, records, s, ids, {}); });
  if (has_range && std::ranges::includes(config_in(record), keys)) return record;
  return changed(record,
                 [&](auto spec) { keep_self(with, records, spec, {.own = keys, .ids = ids}, taken_things{records}); });
}

} // namespace troupe
