#include "actors/instances/plans/instance_backup.hpp"

#include "actors/config/compression_choice.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/instances/plans/saved_state.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/storage/backup_index.hpp"
#include "actors/storage/writable_disks.hpp"
#include "backends/image/archives.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

std::string backup_url_of(const instance_facts& me, const std::string& name) { return me.url() + "/backups/" + name; }

std::shared_ptr<saga> new_backup_saga(const instance_facts& me, const std::shared_ptr<const header>& head,
                                      std::string kind, std::string description, const std::string& name) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = head;
  plan->entity = "instance/" + me.id();
  plan->resources = {{"instances", {url_of_in("instances", me.project, me.name)}},
                     {"backups", {"/1.0/backups/" + name}}}; // clients cut the name off the end, or off this beginning
  if (me.actor) plan->owner = me.actor;
  return plan;
}

// "backup0", or the next number that is free.
std::string next_name(const snapshot& records, const instance_facts& me) {
  return free_backup_name(records, backups_table, backup_key(me.project, me.name, ""),
                          me.backups.names_in_use(records, "instance/" + me.id()));
}

// Clients of before names had rules of their own sent it with the instance's in front.
std::string name_of(const instance_facts& me, std::string_view given) {
  auto front = me.name + "/";
  return std::string{given.starts_with(front) ? given.substr(front.size()) : given};
}

// Deleted, renamed or made anew while its backup was made: then there is nothing to keep.
auto still_there(const instance_facts& me, uint64_t id) {
  return [key = me.id(), id](const snapshot& now) -> outcome<batch> {
    auto spec = load<schema::InstanceSpec>(now, table::instances, key);
    if (!spec || spec->read([](auto s) { return s.getId(); }) != id)
      return fail(fault::not_found, "The instance no longer exists");
    batch marks;
    marks.conditions.push_back(unchanged(now, table::instances, key));
    return marks;
  };
}

} // namespace

// The packing works on a copy, so that the instance is free for all else meanwhile, and so that what is packed is of
// one moment.
outcome<std::shared_ptr<saga>> plan_backup(const instance_facts& me, const envelope<schema::BackupsPost>& request) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  TRY(check_backups_allowed(find_project(records, me.project)));
  return request.body.read([&](schema::BackupsPost::Reader post) -> outcome<std::shared_ptr<saga>> {
    auto name = post.getName().size() ? name_of(me, view(post.getName())) : next_name(records, me);
    TRY(check_plain_name("Backup", name));
    auto key = backup_key(me.project, me.name, name);
    if (records.get(backups_table, key)) return fail(fault::already_exists, "Backup \"" + name + "\" already exists");
    auto chosen =
        chosen_compression(records, me.project, "backups.compression_algorithm", view(post.getCompressionAlgorithm()));
    if (!chosen) return tl::unexpected{chosen.error()};
    return spec->read([&](schema::InstanceSpec::Reader is) -> outcome<std::shared_ptr<saga>> {
      TRY(check_optimized_export(records, view(is.getPool()), post.getOptimizedStorage()));
      auto runs = find_copied(records, is);
      if (!runs) return tl::unexpected{runs.error()};
      auto pool = text(is.getPool()), copy = "snapshots/" + make_uuid_v4();
      auto plan = new_backup_saga(me, request.head, "backup.create", "Backing up instance", name);
      plan->may_cancel = true;
      copy_at_rest(*plan, *runs, {"volume.copy", {{"pool", pool}, {"from", me.volume()}, {"volume", copy}}});
      auto described = post.getOptimizedStorage() ? copy + "-described" : ""; // the same with a backup.yaml
      if (!described.empty()) {
        plan->before.push_back({"volume.create", {{"pool", pool}, {"volume", described}, {"deferred", "true"}}});
        plan->after.push_back({"volume.destroy", {{"pool", pool}, {"volume", described}}});
      }
      auto version = TRY(index_version(post.getVersion()));
      set_entity_url(*plan, url_of_in("instances", me.project, me.name), "/backups/" + name);
      bool alone = post.getInstanceOnly() || post.getContainerOnly();
      plan->before.push_back(step_of(me, "backup.pack",
                                     {{"pool", pool},
                                      {"from", copy},
                                      {"described", described},
                                      {"backup", name},
                                      {"file", make_uuid_v4()},
                                      {"compression", *chosen},
                                      {"version", version},
                                      {"expires_at", std::to_string(post.getExpiresAt())},
                                      {"instance_only", alone ? "true" : "false"},
                                      {"optimized", post.getOptimizedStorage() ? "true" : "false"}}));
      if (auto omitted = note_omitted_disks(*plan, expand(records, is), "archive"); !omitted.empty())
        plan->before.back().args["omitted_disks"] = joined(omitted, ", ");
      plan->commit.conditions.push_back(absent(backups_table, key));
      plan->commit.events.push_back(
          lifecycle_event(*request.head, "instance", me.name, "instance-backup-created", backup_url_of(me, name)));
      plan->admit = still_there(me, is.getId());
      plan->after.push_back({"volume.destroy", {{"pool", pool}, {"volume", copy}}});
      return plan;
    });
  });
}

outcome<std::shared_ptr<saga>> plan_backup(services& with, const std::string& name,
                                           const envelope<schema::BackupsPost>& request) {
  instance_facts unserved{{with, request.head->project, name}};
  TRY(check_not_elsewhere(with.db.read(), unserved.id()));
  unserved.type = type_of(with.db.read(), unserved.project, name);
  return plan_backup(unserved, request);
}

outcome<std::shared_ptr<saga>> plan_backup_change(const instance_facts& me, const change_backup& request) {
  auto records = me.services.db.read();
  auto key = backup_key(me.project, me.name, text(request->getName()));
  auto kept = load<schema::BackupSpec>(records, backups_table, key);
  if (!kept) return fail(fault::not_found, "Backup not found");
  bool rename = request->getVerb() == mail::Edit::RENAME;
  auto name = rename ? name_of(me, text(request->getNewName())) : text(request->getName());
  auto plan = new_backup_saga(me, request.head, rename ? "backup.rename" : "backup.delete",
                              rename ? "Renaming backup" : "Deleting backup", name);
  plan->commit.conditions.push_back(unchanged(records, backups_table, key));
  plan->commit.writes.push_back(erase(backups_table, key));
  if (!rename) {
    plan->commit.events.push_back(
        lifecycle_event(*request.head, "instance", me.name, "instance-backup-deleted", backup_url_of(me, name)));
    plan->after.push_back(
        step_of(me, "backup.forget", {{"file", kept->read([](auto b) { return text(b.getFile()); })}}));
    return plan;
  }
  TRY(check_plain_name("Backup", name));
  auto to = backup_key(me.project, me.name, name);
  if (records.get(backups_table, to)) return fail(fault::already_exists, "Backup \"" + name + "\" already exists");
  plan->commit.conditions.push_back(absent(backups_table, to));
  plan->commit.renames.push_back({backups_table, backup_key(me.project, me.name, view(request->getName())), to});
  plan->commit.writes.push_back(put(backups_table, to, changed(*kept, [&](auto b) { b.setName(name); })));
  plan->commit.events.push_back(lifecycle_event(*request.head, "instance", me.name, "instance-backup-renamed",
                                                backup_url_of(me, name), {{"old_name", text(request->getName())}}));
  return plan;
}

void forget_backups(saga& plan, const snapshot& records, const instance_facts& me) {
  for (auto& each : backups_of(records, me.project, me.name)) {
    auto [name, file] = each.read([](auto b) { return std::pair{text(b.getName()), text(b.getFile())}; });
    plan.commit.writes.push_back(erase(backups_table, backup_key(me.project, me.name, name)));
    plan.after.push_back(step_of(me, "backup.forget", {{"file", file}}));
  }
}

void move_backups(saga& plan, const snapshot& records, const instance_facts& me, const std::string& project,
                  const std::string& to) {
  for (auto& each : backups_of(records, me.project, me.name)) {
    auto name = each.read([](auto b) { return text(b.getName()); });
    plan.commit.writes.push_back(erase(backups_table, backup_key(me.project, me.name, name)));
    plan.commit.writes.push_back(put(backups_table, backup_key(project, to, name), each));
  }
}

} // namespace troupe
