#include "gateway/rest/volume_snapshots.hpp"

#include "actors/records/root_volumes.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "gateway/rest/migration.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/volume_view.hpp"

namespace troupe {
namespace {

using volume_snapshot_verb = change_volume_snapshot::verb;

bool is_custom_volume(const rest_request& from) {
  if (from.parameter(1) == "custom") return true;
  reply_error(from, {fault::invalid, "Only snapshots of custom volumes can be created, renamed and deleted here"});
  return false;
}

outcome<std::vector<volume_snapshot>> snapshots_in(const rest_request& from) {
  return shown_snapshots(from.with().db.read(), from.parameter(0), from.head->project, from.parameter(1),
                         from.parameter(2));
}

void change(const rest_request& from, change_volume_snapshot what) {
  what.head = from.head;
  what.pool = from.parameter(0);
  what.name = from.parameter(2);
  what.snapshot = from.parameter(3);
  if (what.what == volume_snapshot_verb::update)
    ask_sync(from, role::pools, "", std::move(what));
  else
    ask_async(from, role::pools, std::move(what));
}

void edit(const rest_request& from, bool patch) {
  if (is_root_volume_type(from.parameter(1))) return update_volume_notes(from, from.parameter(3), patch);
  if (!is_custom_volume(from)) return;
  auto body = body_of<schema::VolumeSnapshotPut>(from);
  if (!body) return reply_error(from, body.error());
  change_volume_snapshot what{volume_snapshot_verb::update};
  what.etag = from.etag();
  body->read([&](schema::VolumeSnapshotPut::Reader put) {
    if (!patch || put.hasDescription()) what.description = text(put.getDescription());
    if (put.getExpiresAt() != -1)
      what.expires_at = put.getExpiresAt();
    else if (!patch)
      what.expires_at = 0;
  });
  change(from, std::move(what));
}

} // namespace

void get_volume_snapshots(const rest_request& from) {
  auto all = snapshots_in(from);
  if (!all) return reply_error(from, all.error());
  const auto& volume = from.parameter(2);
  json_list list;
  for (auto& taken : *all)
    if (from.recursion() == 0)
      list.url("/1.0/storage-pools/" + from.parameter(0) + "/volumes/" + from.parameter(1) + "/" + volume +
                   "/snapshots/",
               taken.read([](auto s) { return text(s.getName()); }));
    else
      list.next() += to_json(changed(
          taken, [&](auto s) { s.setName(volume + "/" + text(s.asReader().getName())); })); // as in lists of volumes
  reply_sync(from, std::move(list).take());
}

void post_volume_snapshots(const rest_request& from) {
  if (!is_custom_volume(from)) return;
  auto body = body_of<schema::VolumeSnapshotsPost>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::pools, snapshot_volume{from.parameter(0), from.parameter(2), {*body, from.head}});
}

void get_volume_snapshot(const rest_request& from) {
  auto all = snapshots_in(from);
  if (!all && all.error().code != fault::not_found) return reply_error(from, all.error());
  if (all)
    for (auto& taken : *all)
      if (taken.read([&](auto s) { return view(s.getName()) == from.parameter(3); }))
        return reply_sync(from, to_json(taken), etag_of(taken.bytes()));
  reply_error(from, {fault::not_found, "Storage volume snapshot not found"});
}

void put_volume_snapshot(const rest_request& from) { edit(from, false); }
void patch_volume_snapshot(const rest_request& from) { edit(from, true); }

void post_volume_snapshot(const rest_request& from) {
  if (!is_custom_volume(from)) return;
  auto body = body_of<schema::VolumePost>(from);
  if (!body) return reply_error(from, body.error());
  if (body->read([](auto post) { return post.getMigration(); }))
    return body->read([&](auto post) { send_migration(from, from.parameter(3), post); });
  change_volume_snapshot what{volume_snapshot_verb::rename};
  what.new_name = body->read([](auto post) { return text(post.getName()); });
  change(from, std::move(what));
}

void delete_volume_snapshot(const rest_request& from) {
  if (is_custom_volume(from)) change(from, change_volume_snapshot{volume_snapshot_verb::remove});
}

} // namespace troupe
