#include "actors/instances/plans/instance_backup.hpp"
#include "actors/records/instance_records.hpp"
#include "gateway/rest/backup_download.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {
namespace {

to_instance backup_owner(const rest_request& from) { return {from.head->project, from.parameter(0)}; }

std::string backup_json(const backup_record& backup) {
  std::string out;
  backup.read([&](auto b) { write_json(out, b); });
  return out;
}

std::optional<backup_record> find_backup(const rest_request& from) {
  auto found = load<schema::BackupSpec>(from.with().db.read(), backups_table,
                                        backup_key(from.head->project, from.parameter(0), from.parameter(1)));
  if (!found) reply_error(from, {fault::not_found, "Backup not found"});
  return found;
}

} // namespace

void get_backups(const rest_request& from) {
  auto records = from.with().db.read();
  if (!records.get(table::instances, in_project(from.head->project, from.parameter(0))))
    return reply_error(from, {fault::not_found, "Instance not found"});
  json_list list;
  for (auto& each : backups_of(records, from.head->project, from.parameter(0)))
    if (from.recursion() == 0)
      list.url("/1.0/instances/" + from.parameter(0) + "/backups/",
               each.read([](auto b) { return text(b.getName()); }));
    else
      list.next() += backup_json(each);
  reply_sync(from, std::move(list).take());
}

void post_backups(const rest_request& from) {
  auto body = body_of<schema::BackupsPost>(from);
  if (!body) return reply_error(from, body.error());
  if (wants_backup_stream(from))
    return send_backup_stream(from, plan_backup(from.with(), from.parameter(0), {*body, from.head}));
  ask_async(from, role::instances,
            letter_to_instance{backup_owner(from), envelope<schema::BackupsPost>{*body, from.head}});
}

void get_backup(const rest_request& from) {
  if (auto found = find_backup(from)) reply_sync(from, backup_json(*found), etag_of(found->bytes()));
}

void post_backup(const rest_request& from) {
  auto body = body_of<schema::BackupPost>(from);
  if (!body) return reply_error(from, body.error());
  auto name = body->read([](auto post) { return text(post.getName()); });
  ask_async(
      from, role::instances,
      letter_to_instance{backup_owner(from), change_backup{mail::Edit::RENAME, from.head, from.parameter(1), name}});
}

void delete_backup(const rest_request& from) {
  ask_async(
      from, role::instances,
      letter_to_instance{backup_owner(from), change_backup{mail::Edit::REMOVE, from.head, from.parameter(1), ""}});
}

void export_backup(const rest_request& from) {
  auto found = find_backup(from);
  if (!found) return;
  tell_instance_event(from.with(), *from.head, from.parameter(0), "instance-backup-retrieved",
                      "/backups/" + from.parameter(1), {});
  send_backup(from, found->read([](auto b) { return text(b.getFile()); }), from.parameter(0) + "-" + from.parameter(1));
}

} // namespace troupe
