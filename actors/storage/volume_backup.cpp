#include "actors/storage/volume_backup.hpp"

#include "actors/config/compression_choice.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/names.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/backup_index.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <set>

namespace troupe {
namespace {

using plan_ptr = std::shared_ptr<saga>;

std::string name_of(const volume_backup& backup) {
  return backup.read([](auto b) { return text(b.getName()); });
}

plan_ptr new_saga(const volume_place& of, const std::shared_ptr<const header>& head, std::string kind,
                  std::string description, const std::string& name) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = head;
  plan->entity = "storage-volume/" + of.key();
  plan->resources = {{"storage_volumes", {of.url()}}, {"backups", {"/1.0/backups/" + name}}}; // as of instances
  return plan;
}

void tell(saga& plan, const volume_place& of, const std::string& name, const char* action, config_map context = {}) {
  context.emplace("type", "custom");
  auto url = "/1.0/storage-pools/" + of.pool + "/volumes/custom/" + of.name + "/backups/" + name;
  if (of.project != "default") url += "?project=" + of.project;
  plan.commit.events.push_back(
      lifecycle_event(*plan.head, "storage-volume", of.pool + "/custom/" + of.name, action, url, context));
}

outcome<std::string> new_name(const snapshot& records, const volume_place& of, std::string_view wanted) {
  std::string name{wanted};
  if (auto good = check_plain_name("Backup", name); !good) return tl::unexpected{good.error()};
  if (records.get(volume_backups_table, volume_backup_key(of, name)))
    return fail(fault::already_exists, "Backup \"" + name + "\" already exists");
  return name;
}

// Each change of a backup leaves a mark: who takes the volume's backups along, or removes them, must know of it.
std::string mark_key(const volume_place& of) { return "volume-backed-up/" + of.key(); }
write new_mark(const volume_place& of) { return {table::counters, mark_key(of), std::to_string(now_ns())}; }

void take_mark(saga& plan, const snapshot& records, const volume_place& of) {
  plan.commit.conditions.push_back(unchanged(records, table::counters, mark_key(of)));
  if (records.get(table::counters, mark_key(of))) plan.commit.writes.push_back(erase(table::counters, mark_key(of)));
}

// Deleted, renamed or made anew while it was packed: then there is nothing to keep.
auto still_there(const volume_place& of, int64_t created) {
  return [of, created](const snapshot& now) -> outcome<batch> {
    auto volume = find_volume(now, of);
    if (!volume || volume->read([](auto v) { return v.getCreatedAt(); }) != created)
      return fail(fault::not_found, "The storage volume no longer exists");
    batch marks;
    marks.conditions.push_back(unchanged(now, table::custom_volumes, of.key()));
    marks.writes.push_back(new_mark(of));
    return marks;
  };
}

} // namespace

std::string volume_backup_key(const volume_place& of, std::string_view name) {
  return of.key() + '/' + std::string{name};
}

std::vector<volume_backup> backups_of(const snapshot& records, const volume_place& of) {
  return load_by_age<schema::VolumeBackupSpec>(records, volume_backups_table, volume_backup_key(of, ""));
}

// As with instances, a copy is packed: it is of one moment, and the volume is free for all else.
outcome<plan_ptr> plan_of(const snapshot& records, const back_up_volume& request, const backup_starter& others) {
  auto& head = request.request.head;
  auto of = place_of(records, *head, request.pool, request.name);
  auto record = find_volume(records, of);
  if (!record) return tl::unexpected{record.error()};
  TRY(check_not_server_volume(*record));
  if (auto good = check_backups_allowed(find_project(records, of.project)); !good) return tl::unexpected{good.error()};
  auto content = content_of(*record);
  if (auto good = check_of_one_moment(records, of, content, of.pool); !good) return tl::unexpected{good.error()};
  return request.request.body.read([&](schema::VolumeBackupsPost::Reader post) -> outcome<plan_ptr> {
    if (auto good = check_optimized_export(records, of.pool, post.getOptimizedStorage()); !good)
      return tl::unexpected{good.error()};
    auto wanted = text(post.getName());
    if (wanted.empty())
      wanted = free_backup_name(records, volume_backups_table, volume_backup_key(of, ""),
                                others.names_in_use(records, "storage-volume/" + of.key()));
    auto name = new_name(records, of, wanted);
    if (!name) return tl::unexpected{name.error()};
    auto chosen = chosen_compression(records, head->project, "backups.compression_algorithm",
                                     view(post.getCompressionAlgorithm()));
    if (!chosen) return tl::unexpected{chosen.error()};
    auto copy = std::string{is_disk(content) ? "disks" : "custom"} + "/backup-" + make_uuid_v4();
    auto plan = new_saga(of, head, "volume.backup.create", "Backing up storage volume", *name);
    plan->may_cancel = true;
    auto version = TRY(index_version(post.getVersion()));
    set_entity_url(*plan, of.url(), "/backups/" + *name);
    plan->before = {{"volume.copy", {{"pool", of.pool}, {"from", of.volume(content)}, {"volume", copy}}},
                    {"volume.pack",
                     {{"project", of.project},
                      {"pool", of.pool},
                      {"name", of.name},
                      {"from", copy},
                      {"backup", *name},
                      {"file", make_uuid_v4()},
                      {"compression", *chosen},
                      {"version", version},
                      {"expires_at", std::to_string(post.getExpiresAt())},
                      {"optimized", post.getOptimizedStorage() ? "true" : "false"},
                      {"volume_only", post.getVolumeOnly() ? "true" : "false"}}}};
    plan->commit.conditions.push_back(absent(volume_backups_table, volume_backup_key(of, *name)));
    tell(*plan, of, *name, "storage-volume-backup-created");
    plan->admit = still_there(of, record->read([](auto v) { return v.getCreatedAt(); }));
    plan->after.push_back({"volume.destroy", {{"pool", of.pool}, {"volume", copy}}});
    return plan;
  });
}

outcome<plan_ptr> plan_of(const snapshot& records, const change_volume_backup& request) {
  auto of = place_of(records, *request.head, request.pool, request.name);
  auto key = volume_backup_key(of, request.backup);
  auto kept = load<schema::VolumeBackupSpec>(records, volume_backups_table, key);
  if (!kept) return fail(fault::not_found, "Backup not found");
  bool rename = request.what == change_volume_backup::verb::rename;
  auto plan = new_saga(of, request.head, rename ? "volume.backup.rename" : "volume.backup.delete",
                       rename ? "Renaming backup of storage volume" : "Deleting backup of storage volume",
                       rename ? request.new_name : request.backup);
  plan->commit.conditions.push_back(unchanged(records, volume_backups_table, key));
  plan->commit.writes.push_back(erase(volume_backups_table, key));
  plan->commit.writes.push_back(new_mark(of));
  if (!rename) {
    tell(*plan, of, request.backup, "storage-volume-backup-deleted");
    plan->after.push_back({"backup.forget", {{"file", kept->read([](auto b) { return text(b.getFile()); })}}});
    return plan;
  }
  if (request.new_name.empty()) return fail(fault::invalid, "The backup's new name is missing");
  auto name = new_name(records, of, request.new_name);
  if (!name) return tl::unexpected{name.error()};
  auto to = volume_backup_key(of, *name);
  plan->commit.conditions.push_back(absent(volume_backups_table, to));
  plan->commit.renames.push_back({volume_backups_table, volume_backup_key(of, request.backup), to});
  plan->commit.writes.push_back(put(volume_backups_table, to, changed(*kept, [&](auto b) { b.setName(*name); })));
  tell(*plan, of, *name, "storage-volume-backup-renamed", {{"old_name", request.backup}});
  return plan;
}

void forget_backups(saga& plan, const snapshot& records, const volume_place& of) {
  take_mark(plan, records, of);
  for (auto& each : backups_of(records, of)) {
    plan.commit.writes.push_back(erase(volume_backups_table, volume_backup_key(of, name_of(each))));
    plan.after.push_back({"backup.forget", {{"file", each.read([](auto b) { return text(b.getFile()); })}}});
  }
}

void move_backups(saga& plan, const snapshot& records, const volume_place& from, const volume_place& to) {
  take_mark(plan, records, from);
  for (auto& each : backups_of(records, from)) {
    plan.commit.writes.push_back(erase(volume_backups_table, volume_backup_key(from, name_of(each))));
    plan.commit.writes.push_back(put(volume_backups_table, volume_backup_key(to, name_of(each)), each));
  }
}

} // namespace troupe
