#include "actors/storage/volumes.hpp"
#include "actors/instances/plans/instance_volume_notes.hpp"
#include "actors/storage/backup_index.hpp"
#include "backends/image/archives.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/rest/migration.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/rest/volume_lists.hpp"
#include "gateway/rest/volume_snapshots.hpp"
#include "gateway/rest/with_driver.hpp"
#include "gateway/views/backup_file.hpp"
#include "gateway/views/volume_view.hpp"

#include <nlohmann/json.hpp>

#include <sys/stat.h>

namespace troupe {
namespace {

bool has_pool(const rest_request& from) {
  if (from.with().db.read().get(table::pools, from.parameter(0))) return true;
  reply_error(from, {fault::not_found, "Storage pool not found"});
  return false;
}

std::optional<volume_and_users> find_volume(const rest_request& from) {
  return find_shown_volume(from.with().db.read(), from.parameter(0), from.head->project, from.parameter(1),
                           from.parameter(2));
}

// Volumes of other types are their instances' and images' own.
bool is_changeable(const rest_request& from) {
  if (from.parameter(1) == "custom") return true;
  reply_error(from, {fault::invalid, "Only custom volumes can be created, changed and deleted"});
  return false;
}

void restore_volume_archive(const rest_request& from) {
  if (!from.http->spool) return reply_error(from, {fault::invalid, "The backup is missing"});
  bool taken = from.with().blocking.submit([from] {
    auto found = read_volume_import(std::move(from.http->spool), from.head, from.parameter(0),
                                    std::string{from.http->header("X-LXD-name")});
    if (!found) return reply_error(from, found.error());
    ask_async(from, role::pools, std::move(*found));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void import_tarball(const rest_request& from) {
  if (!from.http->spool) return reply_error(from, {fault::invalid, "The tarball is missing"});
  import_volume_backup request{from.parameter(0), std::string{from.http->header("X-LXD-name")}, from.head,
                               std::make_shared<const unique_fd>(std::move(from.http->spool)),
                               std::make_shared<const volume_index>()};
  request.source = [file = request.file](backup_kind kind, new_volume& into, const cancel_token& stop) {
    chmod(into.directory().c_str(), 0711); // as a new volume, unless the tarball has an entry for it
    return unpack_backup(kind, *file, {{whole_archive, &into}}, {}, &stop).map([](auto&&) {});
  };
  ask_async(from, role::pools, std::move(request));
}

// An ISO image, a tarball or a backup.
void import_volume_file(const rest_request& from) {
  if (from.http->header("X-LXD-type") == "tar") return import_tarball(from);
  if (from.http->header("X-LXD-type") != "iso") return restore_volume_archive(from);
  if (!from.http->spool || from.http->spool_size == 0)
    return reply_error(from, {fault::invalid, "The ISO image is missing"});
  auto post = message<schema::VolumesPost>::make([&](schema::VolumesPost::Builder p) {
    p.setName(std::string{from.http->header("X-LXD-name")});
    p.setContentType("iso");
  });
  auto upload = std::make_shared<volume_upload>(volume_upload{std::move(from.http->spool), from.http->spool_size});
  ask_async(from, role::pools, create_volume{from.parameter(0), {post, from.head}, std::move(upload)});
}

void post(const rest_request& from) {
  if (from.http->header("Content-Type") == "application/octet-stream") return import_volume_file(from);
  auto body = body_of<schema::VolumesPost>(from);
  if (!body) return reply_error(from, body.error());
  if (body->read([](auto p) { return view(p.getSource().getType()) == "migration"; }))
    return receive_migration(from, *body);
  create_volume request{from.parameter(0), {*body, from.head}};
  bool copies = body->read([](auto p) { return p.getSource().getName().size() > 0; });
  if (copies || is_download(request)) return ask_async(from, role::pools, std::move(request));
  ask_sync(from, role::pools, "", std::move(request));
}

// Without `source.location`, the parameter `target` only says which member has the volume.
std::string destination_member(const rest_request& from) {
  auto location = "/source/location"_json_pointer;
  auto body = json_body(from);
  bool is_named = body && body->contains(location) && body->at(location) != nlohmann::json("");
  return is_named ? named_target(from) : "";
}

void apply_volume_update(const rest_request& from, bool patch) {
  if (is_root_volume_type(from.parameter(1))) return update_volume_notes(from, "", patch);
  if (!is_changeable(from)) return;
  auto body = body_of<schema::VolumePut>(from);
  if (!body) return reply_error(from, body.error());
  ask_sync(from, role::pools, "",
           update_volume{from.parameter(0), from.parameter(2), from.etag(), {*body, from.head}, patch});
}

} // namespace

void update_volume_notes(const rest_request& from, std::string snapshot, bool patch) {
  auto body = body_of<schema::VolumePut>(from);
  if (!body) return reply_error(from, body.error());
  change_volume_notes change{{*body, from.head}, from.parameter(0), from.parameter(1), snapshot, from.etag(), patch};
  ask_sync(from, role::instances, "", letter_to_instance{{from.head->project, from.parameter(2)}, std::move(change)});
}

void post_volumes(const rest_request& from) { post(from); }
void post_volumes_of_type(const rest_request& from) {
  if (is_changeable(from)) post(from);
}

void get_volume(const rest_request& from) {
  if (!has_pool(from)) return;
  auto found = find_volume(from);
  if (!found) return reply_error(from, {fault::not_found, "Storage volume not found"});
  std::string out;
  found->first.read([&](auto volume) { write_volume(out, from.head->who, volume, found->second); });
  reply_sync(from, out, etag_of(found->first.bytes()));
}

void put_volume(const rest_request& from) { apply_volume_update(from, false); }
void patch_volume(const rest_request& from) { apply_volume_update(from, true); }

void post_volume(const rest_request& from) {
  if (!is_changeable(from)) return;
  auto body = body_of<schema::VolumePost>(from);
  if (!body) return reply_error(from, body.error());
  move_volume request{from.parameter(0), from.parameter(2), {*body, from.head}};
  auto [migrates, pushes] = body->read([](auto p) { return std::pair{p.getMigration(), p.hasTarget()}; });
  if (migrates && !pushes) request.member = destination_member(from);
  if (!request.member.empty()) return ask_async(from, role::pools, std::move(request));
  bool stays = body->read([&](auto p) { return names_same_volume(p, *from.head, request.pool, request.name); });
  if (pushes || (migrates && stays)) return body->read([&](auto p) { send_migration(from, "", p); });
  auto [pool, project, name] = body->read([](auto p) {
    return std::tuple{text(p.getPool()), text(p.getProject()), text(p.getName())};
  });
  if (!pool.empty() || !project.empty()) return ask_async(from, role::pools, std::move(request));
  ask_sync(from, role::pools, "/1.0/storage-pools/" + from.parameter(0) + "/volumes/custom/" + name,
           std::move(request));
}

void delete_volume_(const rest_request& from) {
  if (!is_changeable(from)) return;
  ask_sync(from, role::pools, "", delete_volume{from.parameter(0), from.parameter(2), from.head});
}

void get_volume_state(const rest_request& from) {
  if (!has_pool(from)) return;
  if (!find_volume(from)) return reply_error(from, {fault::not_found, "Storage volume not found"});
  auto id =
      volume_of(from.with().db.read(), from.head->project, from.parameter(0), from.parameter(1), from.parameter(2));
  with_driver(from, [id](storage_driver& driver) -> outcome<std::string> {
    auto used = measure_volume(driver, id);
    if (!used) return tl::unexpected{used.error()};
    return to_json(*used);
  });
}

} // namespace troupe
