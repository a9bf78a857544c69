#include "actors/archives/unpacked_size.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/replica_records.hpp"
#include "actors/jobs/tenant_backups.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/trash_plans.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/writable_disks.hpp"
#include "backends/backup/stored_files.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/oci_archive.hpp"
#include "runtime/base/text.hpp"

#include <span>

namespace troupe {
namespace {

/// schema::StoredBackupPost
struct restore_options {
  std::string name, project, pool;
  std::optional<std::vector<std::string>> profiles;
  config_map config;
  device_map devices;
  bool is_expanded, in_place, no_trash, with_volumes, keeps_identity;
  std::string configuration;

  static restore_options of(schema::StoredBackupPost::Reader post) {
    return {post.getName(),           post.getProject(),
            post.getPool(),           post.hasProfiles() ? std::optional{to_vector(post.getProfiles())} : std::nullopt,
            to_map(post.getConfig()), to_map(post.getDevices()),
            post.getExpanded(),       post.getInPlace(),
            post.getNoTrash(),        post.getWithVolumes(),
            post.getKeepIdentity(),   post.getConfiguration()};
  }

  outcome<void> check(const std::string& type) const {
    if (in_place && !(name + project + pool).empty())
      return fail(fault::invalid, "A restore in place takes no other name, project or pool");
    if (no_trash && !in_place) return fail(fault::invalid, "Only a restore in place uses the trash");
    if (has_word("custom server", type) && (profiles || !devices.empty() || is_expanded || with_volumes))
      return fail(fault::invalid, "Only an instance has profiles, devices and volumes");
    if (type == "server" && (in_place || !config.empty()))
      return fail(fault::invalid, "A restore of the configuration only creates what is missing");
    if (type == "custom" && in_place && !config.empty())
      return fail(fault::invalid, "A volume keeps its settings in a restore in place");
    return {};
  }
};

void override_keys(config_map& config, const config_map& changes) {
  for (const auto& [key, value] : changes) value.empty() ? void(config.erase(key)) : void(config[key] = value);
}

/// The instance or volume that the backup is of, if it still exists.
std::optional<record_key> original_of_backup(const snapshot& records, const stored_index& index) {
  auto where = index.type == "custom" ? table::custom_volumes : table::instances;
  if (auto id = index.word("resource_id"); !id.empty()) {
    auto found = record_with_id(records, id);
    return found && found->first == where ? found : std::nullopt;
  }
  for (auto origin = index.origin(); const auto& key : keys_of(records, where))
    if (backup_origin(where, *records.get(where, key)) == origin) return record_key{where, key};
  return std::nullopt;
}

/// Where a backup goes.
struct restore_target {
  header head;
  std::string name, pool;
  bool in_place = false, is_copy = false;

  std::shared_ptr<const header> head_for(bool is_plan) const {
    auto out = std::make_shared<header>(head);
    out->plan = is_plan;
    return out;
  }
  job_item item(const stored_index& index, const record_key& key) const {
    std::vector<std::string> parts{"from the backup " + index.id.substr(0, 8)};
    if (in_place)
      parts.emplace_back(head.to_trash ? "its present data goes to the trash" : "its present data is deleted");
    if (!index.word("excluded").empty()) parts.push_back("the backup omits " + index.word("excluded"));
    return {item_title(key), in_place ? "overwrite" : "restore", in_place ? head.demands.id : head.former_id,
            joined(parts, "; ")};
  }
};

// A tenant may have got the name of the backup's project since. On another server, every project has another ID.
outcome<void> check_same_tenant(const job_run& run, const stored_index& index) {
  auto records = run.context.records();
  if (index.word("server_id") != owner_of_backups(run).server ||
      index.word("project_id") == id_of_record(records, {table::projects, index.project}).id ||
      !is_true(get(project_config(records, index.project), "restricted")))
    return {};
  return fail(fault::wrong_state, "The backup is of a former project \"" + index.project +
                                      "\"; name the project to restore it in (--target-project)");
}

outcome<restore_target> target_of_restore(const job_run& run, const stored_index& index,
                                          const restore_options& wanted) {
  auto records = run.context.records();
  auto original = original_of_backup(records, index);
  if (wanted.in_place && !original)
    return fail(fault::not_found, "What this backup is of no longer exists, so it cannot be restored in place");
  if (wanted.in_place) {
    auto parts = split(original->second, '/'); // PROJECT/NAME, or PROJECT/POOL/NAME
    TRY(check_restores_into(run, std::string{parts.front()}));
    restore_target out{*run.head_in(std::string{parts.front()}), std::string{parts.back()},
                       parts.size() > 2 ? std::string{parts[1]} : "", true};
    out.head.to_trash = !wanted.no_trash;
    out.head.demands = {.id = id_of_record(records, *original).id, .subject = id_key(*original)};
    return out;
  }
  restore_target out{*run.head_in(wanted.project.empty() ? index.project : wanted.project),
                     wanted.name.empty() ? index.word("name") : wanted.name, wanted.pool};
  TRY(check_restores_into(run, out.head.project));
  TRY(check_restores_here(run));
  if (!records.get(table::projects, out.head.project))
    return fail(fault::not_found, "Project \"" + out.head.project + "\" not found");
  if (out.pool.empty() && index.type == "custom") out.pool = index.pool;
  out.is_copy =
      original || (!wanted.keeps_identity && (out.head.project != index.project || out.name != index.word("name")));
  if (!out.is_copy) out.head.former_id = index.word("resource_id");
  return out;
}

// A standby may have newer data of what was deleted here, and a copy of a replica is none.
void mark_for_replication(config_map& config, const snapshot& records, const restore_target& to) {
  if (to.is_copy)
    std::erase_if(config, [](const auto& entry) { return entry.first.starts_with("user.troupe.replica."); });
  if (!to.is_copy && !to.in_place && has_replica_reports(records)) config[restored_at_key] = to_rfc3339(now_ns());
}

// The restore of the volume itself is refused while an instance that reads it runs.
outcome<void> check_only_writer(const snapshot& records, const record_key& volume, const restore_target& instance) {
  const auto place = place_of(*load<schema::VolumeSpec>(records, volume.first, volume.second));
  for (const auto& user : instances_with_volume(records, place))
    if (auto key = user.read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); });
        key != in_project(instance.head.project, instance.name) && writes_to_volume(records, user, place))
      return fail(fault::in_use,
                  item_title(volume) + " is used by the instance " + key + "; restore each volume by itself");
  return {};
}

/// Plans all parts of a restore before it runs the first.
class backup_restorer {
public:
  backup_restorer(job_run& run, restore_options wanted) : run_{run}, wanted_{std::move(wanted)} {}

  outcome<void> restore(const stored_index& index) {
    TRY(index.type == "custom" ? add_volume(index, wanted_) : add_instance(index));
    for (const auto& part : parts_)
      if (auto valid = part.run(true); !valid)
        return parts_.size() == 1 ? valid : fail(valid.error().code, part.item.title + ": " + valid.error().message);
    TRY(check_trash_holds(run_.context.records(), trashed_));
    if (wanted_.in_place && !run_.is_dry) TRY(check_later_parts_readable());
    std::vector<std::string> restored;
    for (const auto& part : parts_) {
      auto done = run_.is_dry ? outcome<void>{} : part.run(false);
      run_.report(part.item, done);
      if (!done && !restored.empty()) done.error().message += ". Only these were restored: " + joined(restored, ", ");
      TRY(done);
      restored.push_back(part.item.title);
    }
    return {};
  }

private:
  struct restore_part {
    job_item item;
    std::string backup; // its ID
    std::function<outcome<void>(bool is_plan)> run;
  };

  // Each part replaces its present data when it is complete itself, so only the first one may still meet damage.
  outcome<void> check_later_parts_readable() {
    for (const auto& part : std::span{parts_}.subspan(1)) {
      run_.show("Checking the backup: " + part.item.title);
      auto readable = in_repository(run_, check_backup_readable, part.backup);
      if (readable) continue;
      run_.report(part.item, readable);
      return fail(readable.error().code, part.item.title + ": " + readable.error().message + ". Nothing was restored");
    }
    return {};
  }

  outcome<void> send(role whom, question<operation_record> request, bool is_plan) const {
    if (is_plan) return run_.validate(whom, std::move(request));
    if (run_.context.is_cancelled()) return job_cancelled();
    auto operation = id_of(TRY(run_.context.ask<operation_record>(whom, std::move(request))));
    TRY(run_.context.await(operation, on_cancel::cancel));
    for (auto notices = notices_of_operation(run_.context.records(), operation); const auto& notice : notices)
      run_.warnings->add(notice);
    return {};
  }

  outcome<void> add_volume(const stored_index& index, const restore_options& wanted) {
    auto to = TRY(target_of_restore(run_, index, wanted));
    auto request = TRY(volume_import_of(run_, index, to.head.project));
    auto described = std::make_shared<volume_index>(*request.index);
    auto config = config_in(described->volume);
    mark_for_replication(config, run_.context.records(), to);
    override_keys(config, wanted.config);
    described->volume = with_config(described->volume, config);
    std::tie(request.index, request.name, request.pool, request.in_place) =
        std::tie(described, to.name, to.pool, to.in_place);
    const auto& place = volumes_[index.word("resource_id")] =
        place_of(run_.context.records(), to.head, to.pool, to.name);
    if (to.head.to_trash) trashed_.emplace(table::custom_volumes, place.key());
    parts_.push_back(
        {to.item(index, {table::custom_volumes, place.key()}), index.id, [this, to, request](bool is_plan) mutable {
           request.head = to.head_for(is_plan);
           return send(role::pools, request, is_plan);
         }});
    return {};
  }

  outcome<void> add_volumes_of(const stored_index& instance, const restore_target& to) {
    auto devices = instance.expanded().devices;
    std::erase_if(devices, [](const auto& one) { return !is_custom_disk(one.second); });
    if (devices.empty()) return {};
    auto set = TRY(in_repository(run_, list_backups));
    std::erase_if(set, [&](const auto& one) { return one.of.type != "custom" || one.of.set != instance.word("set"); });
    if (std::to_string(set.size() + 1) != instance.word("set_size"))
      return fail(fault::not_found,
                  "The repository lacks backups of its volumes from the same instant; restore each of them by itself");
    for (const auto& one : set) {
      auto index = TRY(read_stored_index(run_, one.id));
      auto wanted = wanted_;
      wanted.config.clear();
      auto original = original_of_backup(run_.context.records(), index);
      wanted.in_place &= original.has_value();
      if (wanted.in_place) TRY(check_only_writer(run_.context.records(), *original, to));
      wanted.name = to.is_copy && !wanted_.name.empty() ? to.name + '-' + one.of.name : "";
      wanted.project = to.head.project == instance.project ? "" : to.head.project;
      TRY(add_volume(index, wanted));
    }
    for (auto& [name, disk] : devices)
      if (!volumes_.contains(instance.volume_ids()[name]))
        run_.report({"Storage volume " + disk["pool"] + '/' + disk_source_of(disk).volume, "warning", "",
                     "It is not restored, because it was shared or not selected"});
    return {};
  }

  /// Points the disk to its restored or renamed volume. Returns whether the instance may write to what it then names.
  bool attach(const snapshot& records, config_map& disk, const std::string& id, const restore_target& to) const {
    if (!is_custom_disk(disk)) return !to.is_copy || !is_host_disk(disk);
    auto place = volume_of_disk(records, to.head.project, disk);
    auto original = record_with_id(records, id);
    bool is_restored = !id.empty() && volumes_.contains(id);
    bool is_same =
        original && original->first == table::custom_volumes && original->second.starts_with(place.project + '/');
    if (is_restored || is_same) {
      place = is_restored ? volumes_.at(id)
                          : place_of(*load<schema::VolumeSpec>(records, original->first, original->second));
      set_volume_of_disk(disk, place);
    }
    return is_restored || (!to.is_copy && (is_same || id.empty())) || (!is_same && check_volume_unused(records, place));
  }

  outcome<void> settle_devices(const stored_index& index, const restore_target& to,
                               const std::vector<std::string>& profiles, config_map ids, device_map& devices) {
    auto records = run_.context.records();
    auto effective = expand(records, to.head.project, profiles, {}, devices).devices;
    for (const auto& [name, device] : index.expanded().devices)
      if (is_root(device) && root_disk(effective) == nullptr) devices[name] = effective[name] = device;
    for (const auto& [name, change] : wanted_.devices)
      if (change.contains("type"))
        effective[name].clear();
      else if (!effective.contains(name))
        return fail(fault::invalid, "The backup has no device \"" + name + "\" to override");
    std::vector<std::string> read_only;
    for (const auto& [name, before] : effective) {
      auto device = before, change = wanted_.devices.contains(name) ? wanted_.devices[name] : config_map{};
      if (get(device, "type") == "disk" && !change.contains("source") && !attach(records, device, ids[name], to) &&
          !is_true(get(device, "readonly")) && change.emplace("readonly", "true").second)
        read_only.push_back(name);
      override_keys(device, change);
      if (device != before) devices[name] = device;
      if (is_root(device) && !to.in_place && to.pool.empty() && device["pool"] != index.pool)
        run_.warnings->add("It was in the pool " + index.pool + ", and goes to " + device["pool"]);
    }
    if (to.pool.empty() && !to.in_place && !records.get(table::pools, index.pool))
      run_.warnings->add("Its pool " + index.pool + " does not exist");
    run_.context.metadata["read_only_disks"] = dump_json(nlohmann::json(read_only));
    return {};
  }

  // The volatile keys describe the stored data, and so stay.
  outcome<void> take_later_settings(instance_draft& draft, config_map& volume_ids) {
    auto later = TRY(instance_in_configuration(run_, wanted_.configuration, in_project(draft.project, draft.name)));
    if (!later) return {};
    auto [profiles, devices] = later->read([](auto s) {
      return std::pair{to_vector(s.getProfiles()), to_map(s.getDevices())};
    });
    for (const auto& [name, device] : devices)
      if (draft.devices[name] != device) volume_ids.erase(name);
    std::erase_if(draft.config, [](const auto& entry) { return !entry.first.starts_with("volatile."); });
    for (const auto& entry : config_in(*later))
      if (!entry.first.starts_with("volatile.") || entry.first.ends_with(".hwaddr")) draft.config.insert(entry);
    draft.profiles = profiles;
    draft.devices = devices;
    return {};
  }

  outcome<void> add_instance(const stored_index& index) {
    auto to = TRY(target_of_restore(run_, index, wanted_));
    if (wanted_.with_volumes) TRY(add_volumes_of(index, to));
    auto request = TRY(instance_import_of(run_, index, to.head.project));
    auto draft = request.index->what.instance.read([&](auto s) {
      return instance_draft{to.head.project,       to.name,
                            s.getType(),           to_vector(s.getProfiles()),
                            to_map(s.getConfig()), to_map(s.getDevices())};
    });
    auto volume_ids = index.volume_ids();
    if (!wanted_.configuration.empty()) TRY(take_later_settings(draft, volume_ids));
    if (wanted_.is_expanded) {
      draft.profiles.clear();
      draft.config.merge(index.expanded().config);
      draft.devices = index.expanded().devices;
    }
    draft.profiles = wanted_.profiles.value_or(draft.profiles);
    if (to.is_copy)
      for (const char* key : {"volatile.uuid", "oci.dns.aliases"}) draft.config.erase(key);
    if (to.is_copy && is_true(get(draft.config, "boot.autostart"))) // it could take the original's ports at boot
      draft.config.erase("boot.autostart");
    mark_for_replication(draft.config, run_.context.records(), to);
    override_keys(draft.config, wanted_.config);
    TRY(settle_devices(index, to, draft.profiles, volume_ids, draft.devices));
    for (const auto& [name, disk] : uncovered_host_disks(index.expanded()))
      run_.warnings->add("The backup does not have the data of " + title_of_disk(name, disk));
    if (to.head.to_trash) trashed_.emplace(table::instances, in_project(to.head.project, to.name));
    request.name = to.name;
    request.pool = to.pool;
    if (!to.is_copy)
      request.ids = {parse_number<uint32_t>(index.word("idmap_base")).value_or(0),
                     parse_number<uint32_t>(index.word("idmap_size")).value_or(0)};
    parts_.push_back(
        {to.item(index, {table::instances, in_project(to.head.project, to.name)}), index.id, [=, this](bool is_plan) {
           auto done = send_instance(request, is_plan ? without_new_volumes(draft) : draft, to, is_plan);
           if (!done && is_plan && (done.error().code == fault::invalid || done.error().code == fault::not_found))
             done.error().message +=
                 "; troupe backup restore can override it with --expanded, --profile, --config, --device or --storage";
           return done;
         }});
    return {};
  }

  // They do not exist while the restore is planned.
  instance_draft without_new_volumes(instance_draft draft) const {
    auto records = run_.context.records();
    for (const auto& [name, device] : expand(records, draft.project, draft.profiles, {}, draft.devices).devices)
      for (const auto& [id, place] : volumes_)
        if (is_disk_of(records, draft.project, device, place)) draft.devices[name] = {{"type", "none"}};
    return draft;
  }

  outcome<void> send_instance(import_backup request, const instance_draft& draft, const restore_target& to,
                              bool is_plan) const {
    request.head = to.head_for(is_plan);
    set_imported_settings(request, draft.profiles, draft.config, draft.devices);
    if (!to.in_place) return send(role::instances, request, is_plan);
    auto put = TRY(update_in_place(draft));
    return send(role::instances,
                letter_to_instance{{draft.project, draft.name}, restore_from_backup{{put, request.head}, request}},
                is_plan);
  }

  /// The instance keeps its pool, its identity and its protection.
  outcome<message<schema::UpdateInstance>> update_in_place(instance_draft draft) const {
    auto records = run_.context.records();
    TRY(check_not_elsewhere(records, in_project(draft.project, draft.name)));
    auto present = own_instance(records, in_project(draft.project, draft.name));
    if (!present) return fail(fault::not_found, "Instance not found");
    for (const auto& [key, value] : config_in(*present))
      if (matches_key("security.protection. volatile.", key) || key == restored_at_key) draft.config[key] = value;
    if (auto image = oci::hex_of_digest(get(draft.config, "image.oci.digest")); !image.empty())
      draft.config["volatile.base_image"] = image; // which a backup does not keep
    return present->read([&](schema::InstanceSpec::Reader is) {
      auto devices = with_root_in(expand(records, draft.project, draft.profiles, {}, draft.devices).devices,
                                  draft.devices, is.getPool());
      return message<schema::UpdateInstance>::make([&](schema::UpdateInstance::Builder put) {
        put.setDescription(is.getDescription());
        put.setEphemeral(is.getEphemeral());
        fill(put.initProfiles(count(draft.profiles)), draft.profiles);
        fill(put.initConfig(count(draft.config)), draft.config);
        fill(put.initDevices(count(devices)), devices);
        put.setRestore("backup");
      });
    });
  }

  job_run& run_;
  restore_options wanted_;
  std::vector<restore_part> parts_;
  std::set<record_key> trashed_;
  std::map<std::string, volume_place> volumes_; // those that are restored, by the IDs of their originals
};

} // namespace

outcome<void> restore_stored(job_run& run, const std::string& id, const message<schema::StoredBackupPost>& as) {
  auto index = TRY(read_stored_index(run, id));
  auto wanted = as.read(restore_options::of);
  TRY(wanted.check(index.type));
  if (index.type != "server" && !wanted.in_place && wanted.project.empty()) TRY(check_same_tenant(run, index));
  if (!wanted.configuration.empty()) TRY(check_own_backup(run, wanted.configuration));
  return index.type == "server" ? restore_configuration(run, id) : backup_restorer{run, wanted}.restore(index);
}

} // namespace troupe
