#include "actors/storage/volume_backup.hpp"
#include "gateway/rest/backup_download.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {
namespace {

using volume_backup_verb = change_volume_backup::verb;

// Those of instances are at the instances; images have none.
bool has_backups(const rest_request& from) {
  if (from.parameter(1) == "custom") return true;
  reply_error(from, {fault::invalid, "Only custom volumes have backups here"});
  return false;
}

volume_place backed_up_volume(const rest_request& from, const snapshot& records) {
  return place_of(records, *from.head, from.parameter(0), from.parameter(2));
}

std::optional<volume_backup> find_volume_backup(const rest_request& from) {
  if (!has_backups(from)) return std::nullopt;
  auto records = from.with().db.read();
  auto found = load<schema::VolumeBackupSpec>(records, volume_backups_table,
                                              volume_backup_key(backed_up_volume(from, records), from.parameter(3)));
  if (!found) reply_error(from, {fault::not_found, "Backup not found"});
  return found;
}

void change(const rest_request& from, volume_backup_verb what, std::string new_name = {}) {
  ask_async(from, role::pools,
            change_volume_backup{what, from.parameter(0), from.parameter(2), from.parameter(3), std::move(new_name),
                                 from.head});
}

} // namespace

void get_volume_backups(const rest_request& from) {
  if (!has_backups(from)) return;
  auto records = from.with().db.read();
  auto of = backed_up_volume(from, records);
  if (!records.get(table::custom_volumes, of.key()))
    return reply_error(from, {fault::not_found, "Storage volume not found"});
  json_list list;
  for (auto& each : backups_of(records, of))
    if (from.recursion() == 0)
      list.url("/1.0/storage-pools/" + of.pool + "/volumes/custom/" + of.name + "/backups/",
               each.read([](auto b) { return text(b.getName()); }));
    else
      list.next() += to_json(each);
  reply_sync(from, std::move(list).take());
}

void post_volume_backups(const rest_request& from) {
  if (!has_backups(from)) return;
  auto body = body_of<schema::VolumeBackupsPost>(from);
  if (!body) return reply_error(from, body.error());
  back_up_volume request{from.parameter(0), from.parameter(2), {*body, from.head}};
  if (wants_backup_stream(from)) return send_backup_stream(from, plan_of(from.with().db.read(), request));
  ask_async(from, role::pools, request);
}

void get_volume_backup(const rest_request& from) {
  if (auto found = find_volume_backup(from)) reply_sync(from, to_json(*found), etag_of(found->bytes()));
}

void post_volume_backup(const rest_request& from) {
  if (!has_backups(from)) return;
  auto body = body_of<schema::BackupPost>(from);
  if (!body) return reply_error(from, body.error());
  change(from, volume_backup_verb::rename, body->read([](auto post) { return text(post.getName()); }));
}

void delete_volume_backup(const rest_request& from) {
  if (has_backups(from)) change(from, volume_backup_verb::remove);
}

void export_volume_backup(const rest_request& from) {
  auto found = find_volume_backup(from);
  if (!found) return;
  tell_volume_backup_retrieved(from.with(), *from.head, from.parameter(0), from.parameter(2), from.parameter(3));
  send_backup(from, found->read([](auto b) { return text(b.getFile()); }), from.parameter(2) + "-" + from.parameter(3));
}

} // namespace troupe
