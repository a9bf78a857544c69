#include "actors/instances/plans/instance_trash.hpp"

#include "actors/config/application.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/instances/plans/inherited_ids.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "persist/log_record.hpp"
#include "runtime/base/size.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using entry_reader = schema::TrashEntry::Reader;
using post_reader = schema::TrashRestorePost::Reader;

spec_record instance_in(entry_reader entry) {
  return spec_record::from_bytes(to_string(entry.getRecords()[0].getValue()));
}

/// `devices` of the entry's instance or of one of its snapshots, with the present names and pools of its volumes.
device_map with_renamed_volumes(device_map devices, const snapshot& records, const std::string& project,
                                entry_reader entry) {
  const auto ids = to_map(entry.getDisks());
  const auto former = devices;
  for (const auto& [name, disk] : instance_in(entry).read([](auto was) { return to_map(was.getDevices()); })) {
    auto key = ids.contains(name) ? record_with_id(records, ids.at(name)) : std::nullopt;
    if (!key || key->first != table::custom_volumes) continue;
    const auto from = volume_of_disk(records, project, disk);
    const auto to = place_of(volume_record::from_bytes(*records.get(key->first, key->second)));
    for (const auto& [other_name, other] : former)
      if (to.project == from.project && is_disk_of(records, project, other, from))
        set_volume_of_disk(devices[other_name], to);
  }
  return devices;
}

void rename_volumes_in_snapshots(saga& plan, const snapshot& records, const std::string& project, entry_reader entry) {
  for (auto& one : plan.commit.writes) {
    if (one.where != table::snapshots) continue;
    const auto taken = message<schema::SnapshotSpec>::from_bytes(*one.value);
    const auto former = taken.read([](auto s) { return to_map(s.getDevices()); });
    const auto devices = with_renamed_volumes(former, records, project, entry);
    if (devices == former) continue;
    one = put(one.where, one.key,
              changed(taken, [&](schema::SnapshotSpec::Builder s) { fill(s.initDevices(count(devices)), devices); }));
  }
}

// Its profiles may have changed or gone, but its root disk stays in its pool.
instance_draft draft_from_trash(const snapshot& records, const std::string& project, entry_reader entry,
                                post_reader post) {
  auto out = instance_in(entry).read([&](auto was) {
    auto devices = to_map(post.getDevices());
    devices.merge(with_renamed_volumes(to_map(was.getDevices()), records, project, entry));
    return instance_draft{project,
                          text(post.getName()),
                          was.getType(),
                          to_vector(post.hasProfiles() ? post.getProfiles() : was.getProfiles()),
                          to_map(was.getConfig()),
                          devices};
  });
  auto effective = expand(records, project, out.profiles, {}, out.devices).devices;
  out.devices = with_root_in(effective, std::move(out.devices), text(entry.getPool()));
  if (root_disk(effective) == nullptr) {
    auto& root = out.devices["root"] = {{"type", "disk"}, {"path", "/"}, {"pool", text(entry.getPool())}};
    if (entry.getQuota() > 0) root["size"] = std::to_string(entry.getQuota());
  }
  if (out.name != view(entry.getName())) out.config.erase("oci.dns.aliases");
  out.snapshots = entry.getSnapshots().size() > 0;
  out.backups = entry.getBackups().size() > 0;
  out.carried_over = true;
  return out;
}

/// Names what a disk leads to, so that the name of a directory begins with that of its parent. Empty: the device is no
/// disk, or its data belongs to the instance alone.
std::string shared_source_of(const snapshot& records, const std::string& project, const config_map& device) {
  if (is_custom_disk(device)) return "volume " + volume_of_disk(records, project, device).key() + '/';
  if (!is_host_disk(device)) return "";
  return (std::filesystem::path{get(device, "source")} / "").lexically_normal();
}

std::set<std::string> sources_in_use(const snapshot& records) {
  std::set<std::string> out;
  expander expanded{records};
  records.scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      for (auto effective = expanded(spec); const auto& [name, device] : effective.devices)
        out.insert(shared_source_of(records, text(spec.getProject()), device));
    });
    return true;
  });
  out.erase("");
  return out;
}

/// The data of a restored instance's original, or of an instance that has taken its place.
struct live_data {
  bool has_original = false;     // then every writable disk leads to it
  std::set<std::string> sources; // see `shared_source_of`
};

/// A deleted instance that comes back under its name is no copy, so it has none.
live_data live_data_beside(const snapshot& records, entry_reader entry, const instance_draft& draft) {
  bool is_overwritten = entry.getReason() == schema::TrashEntry::Reason::OVERWRITTEN;
  if (!is_overwritten && draft.name == view(entry.getName()) && draft.project == project_of_entry(records, entry))
    return {};
  return {is_overwritten && record_with_id(records, view(entry.getResourceId())), sources_in_use(records)};
}

/// Makes the disks read-only by which the draft would write to live data, and returns their names. The devices that
/// the user has `given` stay as they are.
std::vector<std::string> protect_live_disks(const snapshot& records, const live_data& live, const device_map& given,
                                            instance_draft& draft) {
  auto effective = expand(records, draft.project, draft.profiles, {}, draft.devices);
  std::vector<std::string> out;
  for (const auto& [name, device] : effective.devices) {
    auto source = shared_source_of(records, draft.project, device);
    if (!is_writable_data_disk(device) || given.contains(name)) continue;
    auto overlaps = [&](const std::string& other) { return source.starts_with(other) || other.starts_with(source); };
    if (!live.has_original && std::ranges::none_of(live.sources, overlaps)) continue;
    draft.devices[name] = device;
    draft.devices[name]["readonly"] = "true";
    out.push_back(name);
  }
  return out;
}

/// The same for the snapshots that the saga commits, because their restore brings their devices back.
void protect_disks_of_snapshots(saga& plan, const snapshot& records, const live_data& live, instance_draft draft) {
  for (auto& one : plan.commit.writes) {
    if (one.where != table::snapshots) continue;
    const auto taken = message<schema::SnapshotSpec>::from_bytes(*one.value);
    draft.profiles = taken.read([](auto s) { return to_vector(s.getProfiles()); });
    draft.devices = taken.read([](auto s) { return to_map(s.getDevices()); });
    if (protect_live_disks(records, live, {}, draft).empty()) continue;
    one = put(one.where, one.key, changed(taken, [&](schema::SnapshotSpec::Builder s) {
                fill(s.initDevices(count(draft.devices)), draft.devices);
              }));
  }
}

outcome<admitted_instance> admit_from_trash(const snapshot& records, const header& head, const instance_draft& draft) {
  const auto& name = draft.name;
  TRY(check_instance_name(name));
  if (records.get(table::instances, in_project(head.project, name)))
    return fail(fault::already_exists, "Instance \"" + name + "\" already exists; restore it under another name");
  return admit(records, head.who, draft);
}

outcome<spec_record> undeleted_record(const services& with, const admitted_instance& it, const write& was,
                                      bool is_renamed, uint64_t number) {
  auto ids = ids_in_record(spec_record::from_bytes(*was.value));
  if (!keeps_whole_range(with.ids, ids, it.effective.config))
    ids = choose_ids(with, it.records, it.effective.config, was.key); // another one may have its range by now
  if (ids.size == 0) return fail(fault::too_large, "No range of host IDs is free");
  auto config = it.wanted().config;
  if (is_renamed) config.try_emplace("volatile.apply_template", "rename");
  settle_volatile(it.wanted().name, config, with_ports(it.records, it.effective));
  return changed(spec_record::from_bytes(*was.value), [&](schema::InstanceSpec::Builder s) {
    if (s.getId() == 0) s.setId(number);
    s.setIdmapBase(ids.host);
    s.setIdmapSize(ids.size);
    it.write(s, config);
  });
}

/// They find out that its data is still there, and that it fits a new size that counts for the quota.
std::vector<saga_step> checks_of_volume(entry_reader entry, const std::string& size) {
  config_map args{{"pool", text(entry.getPool())}, {"volume", text(entry.getVolumes()[0])}};
  std::vector<saga_step> out{{"volume.check", args}};
  args.emplace("size", size);
  if (parse_size(size).value_or(0) != entry.getQuota()) args.emplace("from_trash", "true");
  if (!size.empty()) out.push_back({"volume.limit", args});
  return out;
}

message<schema::UpdateInstance> update_to(const instance_draft& wanted, schema::InstanceSpec::Reader was) {
  return message<schema::UpdateInstance>::make([&](schema::UpdateInstance::Builder put) {
    put.setArchitecture(was.getArchitecture());
    put.setDescription(was.getDescription());
    put.setEphemeral(was.getEphemeral());
    fill(put.initConfig(count(wanted.config)), wanted.config);
    fill(put.initProfiles(count(wanted.profiles)), wanted.profiles);
    fill(put.initDevices(count(wanted.devices)), wanted.devices);
    put.setRestore("trash");
  });
}

void restore_base_image(saga& plan, const config_map& former) {
  auto& own = *std::ranges::find(plan.commit.writes, table::instances, &write::where);
  auto config = config_in(spec_record::from_bytes(*own.value));
  for (const auto* key : {"volatile.base_image", "volatile.apply_template"}) {
    config.erase(key);
    if (former.contains(key)) config[key] = former.at(key);
  }
  own = put(own.where, own.key, with_config(spec_record::from_bytes(*own.value), config));
}

outcome<void> check_same_disks(const snapshot& records, const std::string& project, entry_reader entry,
                               post_reader post) {
  auto former = to_map(entry.getDisks());
  for (const auto& [name, id] : ids_of_disks(records, project, draft_from_trash(records, project, entry, post).devices))
    if (get(former, name, id) != id && !to_map(post.getDevices()).contains(name))
      return fail(fault::wrong_state,
                  "Its device \"" + name + "\" would get another volume of the same name; specify that device");
  return {};
}

template <class Plan>
outcome<std::shared_ptr<saga>> plan_with_entry(const snapshot& records, const restore_from_trash& request, Plan plan) {
  return TRY(entry_to_restore(records, request)).read([&](entry_reader entry) {
    auto out = request.body.read([&](auto body) {
      return check_same_disks(records, request.head->project, entry, body.getPost()).and_then([&] {
        return plan(entry, body.getPost());
      });
    });
    if (out) add_trash_restore(**out, records, entry);
    return out;
  });
}

} // namespace

outcome<std::shared_ptr<saga>> plan_undelete(const services& with, const snapshot& records,
                                             const restore_from_trash& request, uint64_t number) {
  const auto& head = *request.head;
  return plan_with_entry(records, request, [&](entry_reader entry, post_reader post) -> outcome<std::shared_ptr<saga>> {
    auto draft = draft_from_trash(records, head.project, entry, post);
    const auto live = live_data_beside(records, entry, draft);
    auto read_only = protect_live_disks(records, live, to_map(post.getDevices()), draft);
    if (!read_only.empty() && is_application(draft.config) && is_true(get(draft.config, "boot.autostart")))
      draft.config.erase("boot.autostart"); // the copy could take the original's published ports at boot
    auto it = admit_from_trash(records, head, draft);
    if (!it) return tl::unexpected{it.error()};
    auto name = text(post.getName()), pool = text(entry.getPool());
    auto plan =
        std::make_shared<saga>(saga{"instance.undelete", "", request.head, resources_of(it->type, head.project, name),
                                    "instance/" + in_project(head.project, name)});
    if (!read_only.empty()) plan->metadata = dump_json(nlohmann::json{{"read_only_disks", read_only}});
    plan->commit.writes = restored_records(entry, head.project, name);
    rename_volumes_in_snapshots(*plan, records, head.project, entry);
    protect_disks_of_snapshots(*plan, records, live, draft);
    auto& own = plan->commit.writes.front();
    own = put(own.where, own.key, TRY(undeleted_record(with, *it, own, post.getName() != entry.getName(), number)));
    plan->commit.conditions.push_back(absent(own.where, own.key));
    plan->commit.writes.push_back(put(table::statuses, own.key, status_record{}));
    if (head.parent.empty()) guard_successor_data(*plan, records); // a revert deletes the successor afterwards
    it->bind(*plan);
    plan->before = checks_of_volume(entry, it->root("size"));
    plan->before.push_back({"volume.rename",
                            {{"pool", pool},
                             {"from", text(entry.getVolumes()[0])},
                             {"to", volume_word(it->type, instance_key(head.project, name))}}});
    plan->commit.events.push_back(lifecycle_event(
        head, "instance", name, "instance-created", "/1.0/instances/" + name,
        {{"type", std::string{word_of(it->type)}}, {"storage-pool", pool}, {"trash", text(entry.getId())}}));
    return plan;
  });
}

outcome<std::shared_ptr<saga>> plan_restore_in_place(const instance_facts& me, const restore_from_trash& request) {
  if (!is_down(me.state))
    return fail(fault::wrong_state, "The instance is running; stop it, or restore the data under another name");
  auto records = me.services.db.read();
  return plan_with_entry(records, request, [&](entry_reader entry, post_reader post) -> outcome<std::shared_ptr<saga>> {
    auto wanted = draft_from_trash(records, me.project, entry, post);
    for (const auto& [key, value] : config_in(me.spec().value_or(spec_record{})))
      if (key.starts_with("security.protection.")) wanted.config[key] = value;
    auto was = instance_in(entry);
    auto plan = TRY(plan_change(me, {was.read([&](auto s) { return update_to(wanted, s); }), request.head}, true));
    plan->kind = "instance.restore";
    restore_base_image(*plan, wanted.config);
    auto effective = expand(records, me.project, wanted.profiles, {}, wanted.devices);
    plan->before = checks_of_volume(entry, std::string{get(*root_disk(effective.devices), "size")});
    plan->commit.events = {lifecycle_event(*request.head, "instance", me.name, "instance-restored", me.url(),
                                           {{"trash", text(entry.getId())}})};
    add_replacement(*plan, me, text(entry.getPool()), text(entry.getVolumes()[0]));
    return plan;
  });
}

} // namespace troupe
