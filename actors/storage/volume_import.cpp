#include "actors/storage/volume_import.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <set>

namespace troupe {
namespace {

using plan_ptr = std::shared_ptr<saga>;

message<schema::VolumesPost> creation_of(const import_volume_backup& request) {
  return request.index->volume.read([&](schema::VolumeSpec::Reader is) {
    return message<schema::VolumesPost>::make([&](schema::VolumesPost::Builder post) {
      post.setName(request.name);
      post.setDescription(is.getDescription());
      post.setContentType(is.getContentType());
      post.setConfig(is.getConfig());
    });
  });
}

outcome<void> add_snapshots(saga& plan, const snapshot& records, const import_volume_backup& request,
                            const volume_place& of, const std::string& content, started_volume_import& begun) {
  if (request.index->snapshots.empty()) return {};
  if (auto good = check_snapshots_allowed(find_project(records, of.project)); !good) return good;
  std::set<std::string> names;
  for (auto& each : request.index->snapshots) {
    constexpr size_t mark = std::string_view{"snapshot-"}.size();
    bool found = !request.found.empty();
    auto own = found ? volume_named(request.found[names.size() + 1]).name.substr(mark) : make_uuid_v4();
    auto kept = changed(each, [&](schema::VolumeSnapshotSpec::Builder s) {
      s.setContentType(content);
      s.setVolume(own);
    });
    auto [name, description, config] = each.read([](auto s) {
      return std::tuple{text(s.getName()), text(s.getDescription()), to_map(s.getConfig())};
    });
    if (auto good = check_plain_name("Snapshot", name); !good) return good;
    if (auto good = check_text("description", description); !good) return good;
    if (auto good = check_volume_config(records, of.pool, content, config); !good) return good;
    if (!names.insert(name).second) return fail(fault::invalid, "The backup has two snapshots \"" + name + "\"");
    plan.before.push_back({found ? "volume.check" : "volume.create",
                           {{"pool", of.pool}, {"volume", volume_of(kept)}, {"deferred", "true"}}});
    plan.commit.writes.push_back(put(volume_snapshots_table, volume_snapshot_key(of, name), kept));
    begun.volumes.push_back({name, volume_named(volume_of(kept)), std::string{get(request.index->idmaps, name, "[]")}});
  }
  return {};
}

/// It has the ID and the age that it had.
void continue_volume(saga& plan, const import_volume_backup& request, const volume_place& of) {
  plan.commit.writes.push_back(put_id({table::custom_volumes, of.key()}, continued_id(request.head->former_id)));
  auto made = request.index->volume.read([](auto v) { return v.getCreatedAt(); });
  for (auto& each : plan.commit.writes)
    if (each.where == table::custom_volumes && each.value && made > 0)
      each.value = std::string{
          changed(volume_record::from_bytes(*each.value), [&](auto record) { record.setCreatedAt(made); }).bytes()};
}

// It keeps its settings and snapshots.
outcome<plan_ptr> plan_import_in_place(const snapshot& records, const import_volume_backup& request) {
  auto where = place_of(records, *request.head, request.pool, request.name);
  auto record = TRY(find_volume(records, where));
  TRY(check_not_on_other_member(records, where));
  TRY(check_not_server_volume(record));
  auto content = content_of(record);
  if (content == "iso") return fail(fault::invalid, "An ISO image cannot be replaced");
  auto plan = volume_saga(where, request.head, "volume.restore", "Restoring backup of storage volume");
  TRY(require_no_running_user(*plan, records, where));
  retire_content(*plan, records, where);
  auto fresh = where.volume(content) + '.' + make_uuid_v4();
  plan->may_cancel = true;
  plan->before.push_back({"volume.create", {{"pool", where.pool}, {"volume", fresh}, {"deferred", "true"}}});
  plan->before.push_back(with_options({"volume.unpack", {{"pool", where.pool}, {"size", config_in(record)["size"]}}},
                                      driver_options(config_in(record))));
  backup_volume target{"", volume_named(fresh), std::string{get(request.index->idmaps, "", "[]")}};
  plan->input = std::make_shared<const started_volume_import>(started_volume_import{
      request.file, is_disk(content) ? backup_kind::disk : backup_kind::volume, false, {target}, request.source});
  plan->commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  add_volume_event(*plan, where, "storage-volume-restored");
  plan->after.push_back({"volume.replace", {{"pool", where.pool}, {"volume", where.volume(content)}, {"by", fresh}}});
  return plan;
}

outcome<void> take_found(saga& plan, const import_volume_backup& request, const volume_place& of) {
  auto& step = plan.before.front();
  auto& volume = request.found.front();
  if (get(step.args, "volume") != volume)
    return fail(fault::invalid, "Its volume is " + volume + ", which does not match the volume's name in project \"" +
                                    of.project + '"');
  step = {"volume.check", {{"pool", of.pool}, {"volume", volume}}};
  plan.kind = "volume.recover";
  plan.description = "Recovering storage volume";
  return {};
}

} // namespace

outcome<plan_ptr> plan_of(const snapshot& records, const import_volume_backup& request) {
  if (request.in_place) return plan_import_in_place(records, request);
  auto post = creation_of(request);
  create_volume creation{request.pool, {post, request.head}};
  creation.restores = true;
  auto plan = plan_of(records, creation);
  if (!plan) return plan;
  auto& work = **plan;
  auto made = work.before.front().args;
  auto of = place_of(records, *request.head, request.pool, request.name);
  auto content = content_named(post.read([](auto p) { return view(p.getContentType()); }));
  work.kind = "volume.import";
  work.description = "Restoring backup of storage volume";
  work.may_cancel = true;
  started_volume_import begun{request.file,
                              is_disk(*content) ? backup_kind::disk : backup_kind::volume,
                              request.index->optimized,
                              {},
                              request.source};
  if (begun.is_optimized) TRY(check_optimized_import(records, request.head->who, of.pool, request.index->backend));
  work.before.front().args.emplace("deferred", "true");
  if (auto done = add_snapshots(work, records, request, of, *content, begun); !done)
    return tl::unexpected{done.error()};
  if (!request.found.empty() || !request.head->former_id.empty()) continue_volume(work, request, of);
  if (!request.found.empty()) {
    auto taken = take_found(work, request, of);
    return taken ? plan : tl::unexpected{taken.error()};
  }
  begun.volumes.push_back({"", volume_named(get(made, "volume")), std::string{get(request.index->idmaps, "", "[]")}});
  made.erase("volume");
  if (*content == "iso") made.emplace("iso", "true");
  work.before.push_back({"volume.unpack", std::move(made)});
  work.input = std::make_shared<const started_volume_import>(std::move(begun));
  return plan;
}

} // namespace troupe
