#include "actors/storage/volumes.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_copy.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "backends/storage/pool_quotas.hpp"
#include "backends/storage/volume_directories.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <algorithm>

namespace troupe {
namespace {

using plan_ptr = std::shared_ptr<saga>;

/// What a new volume begins as, and what it is a copy of.
struct beginning {
  saga_step step;
  std::string content;
  std::optional<volume_source> source = {};
};

beginning begin_import(const volume_place& where, const volume_upload& upload, config_map& config) {
  config["size"] = std::to_string((upload.size + iso_sector_bytes - 1) / iso_sector_bytes * iso_sector_bytes);
  return {{"volume.import", {{"pool", where.pool}, {"volume", where.volume("iso")}}}, "iso"};
}

outcome<beginning> begin_volume(const snapshot& records, const create_volume& request, const volume_place& where,
                                schema::VolumesPost::Reader post, config_map& config) {
  auto& head = *request.request.head;
  auto source = post.getSource();
  auto type = view(source.getType());
  if (type == "migration") {
    auto content = TRY(content_named(view(post.getContentType())));
    drop_foreign_options(records, where.pool, config);
    TRY(settle_size(content, "", config));
    return beginning{receive_volume_step(where, content, config, post), content};
  }
  if (type.empty() && source.getName().size() == 0) {
    auto content = content_named(view(post.getContentType()));
    if (!content) return tl::unexpected{content.error()};
    if (*content == "iso" && !request.restores)
      return fail(fault::invalid, "An ISO volume is created by an upload, or from a URL");
    if (!request.restores) add_pool_defaults(records, where.pool, *content, config);
    auto sized = config;
    TRY(settle_size(*content, "", sized));
    // Terraform fails on a key that it has not sent. A project's limit needs it.
    if (request.restores || limits_disks(find_project(records, where.project), where.pool)) config = sized;
    config_map args{{"pool", where.pool}, {"volume", where.volume(*content)}, {"size", sized["size"]}};
    if (!request.restores) args.merge(initial_owner_in(config));
    return beginning{{"volume.create", std::move(args)}, *content};
  }
  if (type != "copy") return fail(fault::invalid, "Unknown source type: " + std::string{type});
  auto from = TRY(find_volume_source(records, head, post, where.pool));
  if (!post.hasConfig()) config = from.config;
  drop_foreign_options(records, where.pool, config);
  TRY(settle_size(from.content, get(from.config, "size"), config));
  return beginning{from.copy_to(where.pool, where.volume(from.content), config), from.content, from};
}

saga_step limit_step(const volume_place& where, const std::string& content, const config_map& before,
                     const config_map& after) {
  saga_step step{"volume.limit",
                 {{"pool", where.pool},
                  {"volume", where.volume(content)},
                  {"size", std::string{get(after, "size")}},
                  {"was", std::string{get(before, "size")}}}};
  return with_option_changes(std::move(step), before, after);
}

} // namespace

outcome<void> check_volume_config(const snapshot& records, const std::string& pool, std::string_view content,
                                  const config_map& config) {
  TRY(check_pool_holds(records, pool, is_disk(content) ? pool_content::volumes : pool_content::file_systems));
  TRY(check_volume_keys(records, pool, config));
  if (is_true(get(config, "security.shifted")) && is_true(get(config, "security.unmapped")))
    return fail(fault::invalid, "security.unmapped and security.shifted are mutually exclusive");
  if (is_disk(content) && !initial_owner_in(config).empty())
    return fail(fault::invalid, "initial.uid, initial.gid and initial.mode are for file system volumes only");
  if (content != "block" && !get(config, "security.shared").empty())
    return fail(fault::invalid, "\"security.shared\" is for block volumes only; all others are shared anyway");
  return {};
}

bool is_download(const create_volume& request) {
  return request.request.body.read([](auto post) { return view(post.getSource().getType()) == "url"; });
}

outcome<plan_ptr> plan_of(const snapshot& records, const create_volume& request) {
  if (!request.departure.empty() || request.is_shared) return plan_volume_arrival(records, request);
  return request.request.body.read([&](schema::VolumesPost::Reader post) -> outcome<plan_ptr> {
    auto& head = *request.request.head;
    auto where = place_of(records, head, request.pool, text(post.getName()));
    if (auto type = view(post.getType()); !type.empty() && type != "custom")
      return fail(fault::invalid, "Only volumes of type \"custom\" can be created");
    auto source_type = view(post.getSource().getType());
    bool copies = source_type == "copy" || source_type == "migration";
    if (copies && post.getSource().getRefresh())
      if (auto target = find_volume(records, where)) return plan_volume_refresh(records, request.request, *target);
    TRY(check_new_volume(records, where));
    TRY(check_text("description", view(post.getDescription())));
    auto config = to_map(post.getConfig());
    std::erase_if(config, [](auto& entry) { return entry.second.empty() || entry.first.starts_with("volatile."); });
    auto begun = request.upload ? begin_import(where, *request.upload, config)
                                : begin_volume(records, request, where, post, config);
    if (!begun) return tl::unexpected{begun.error()};
    TRY(check_volume_config(records, where.pool, begun->content, config));
    auto plan = volume_saga(where, request.request.head, "volume.create",
                            copies ? "Copying storage volume" : "Creating storage volume");
    TRY(claim_volume(*plan, records, where, begun->content, config));
    if (request.upload) plan->input = request.upload;
    plan->before.push_back(with_options(std::move(begun->step), driver_options(config)));
    if (is_custom_transfer(plan->before.back())) settle_received_volume(*plan, records, where);
    if (begun->source) TRY(begun->source->complete(*plan, records, where));
    if (source_type == "migration" && !head.former_id.empty())
      plan->commit.writes.push_back(put_id({table::custom_volumes, where.key()}, continued_id(head.former_id)));
    for (auto& each : {absent(table::custom_volumes, where.key()), unchanged(records, table::pools, where.pool)})
      plan->commit.conditions.push_back(each);
    plan->commit.writes.push_back(
        put(table::custom_volumes, where.key(), volume_record::make([&](schema::VolumeSpec::Builder v) {
              v.setName(where.name);
              v.setDescription(post.getDescription());
              v.setType("custom");
              v.setContentType(begun->content);
              v.setProject(where.project);
              v.setLocation(own_location(records));
              v.setPool(where.pool);
              v.setCreatedAt(now_ns());
              fill(v.initConfig(static_cast<unsigned>(config.size())), config);
            })));
    add_volume_event(*plan, where, "storage-volume-created");
    return plan;
  });
}

outcome<plan_ptr> plan_of(const snapshot& records, const update_volume& request) {
  auto where = place_of(records, *request.request.head, request.pool, request.name);
  auto record = find_volume(records, where);
  if (!record) return tl::unexpected{record.error()};
  if (!request.etag.empty() && request.etag != etag_of(as_located(records, *record).bytes()))
    return fail(fault::precondition, "The storage volume was changed in the meantime (ETag does not match)");
  return request.request.body.read([&](schema::VolumePut::Reader wish) -> outcome<plan_ptr> {
    if (wish.getRestore().size())
      return plan_volume_restore(records, where, *record, view(wish.getRestore()), request.request.head);
    TRY(check_text("description", view(wish.getDescription())));
    auto before = record->read([](auto v) { return to_map(v.getConfig()); });
    auto config = to_map(wish.getConfig());
    auto content = content_of(*record);
    if (request.patch)
      for (auto& [key, value] : before) config.emplace(key, value);
    std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
    if (before.contains("size") || config.contains("size")) TRY(settle_size(content, get(before, "size"), config));
    TRY(check_volume_config(records, where.pool, content, config));
    auto plan = volume_saga(where, request.request.head, "volume.update", "Updating storage volume");
    for (std::string key : {"security.shifted", "security.unmapped"})
      if (is_true(get(before, key)) != is_true(get(config, key)) && !check_no_running_user(records, where))
        return fail(fault::in_use, "Cannot change " + key + " while running instances use the volume");
    auto had = get(before, "size"), size = get(config, "size");
    auto bytes = parse_size(size).value_or(0); // 0: unlimited
    bool grows = bytes == 0 || bytes > parse_size(had).value_or(0);
    if (had != size && grows) TRY(claim_volume(*plan, records, where, content, config));
    if (had != size || driver_options(before) != driver_options(config))
      plan->before.push_back(limit_step(where, content, before, config));
    if (had != size && is_disk(content)) // they show their guests how large it is now
      for (auto& [project, name] : running_users(records, where))
        plan->after.push_back({"instance.follow", {{"project", project}, {"name", name}, {"disks", "true"}}});
    plan->commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
    plan->commit.writes.push_back(
        put(table::custom_volumes, where.key(), changed(*record, [&](schema::VolumeSpec::Builder v) {
              if (!request.patch || wish.hasDescription()) v.setDescription(wish.getDescription());
              fill(v.initConfig(static_cast<unsigned>(config.size())), config);
            })));
    add_volume_event(*plan, where, "storage-volume-updated");
    return plan;
  });
}

outcome<plan_ptr> plan_of(const snapshot& records, const delete_volume& request) {
  auto where = place_of(records, *request.head, request.pool, request.name);
  auto record = find_volume(records, where);
  if (!record) return tl::unexpected{record.error()};
  TRY(check_not_server_volume(*record));
  TRY(check_volume_unused(records, where));
  if (record->read([](auto v) { return is_true(get(to_map(v.getConfig()), "security.protection.delete")); }))
    return fail(fault::forbidden, "The storage volume is protected from being deleted (security.protection.delete)");
  auto plan = volume_saga(where, request.head, "volume.delete", "Deleting storage volume");
  plan->commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  plan->commit.writes.push_back(erase(table::custom_volumes, where.key()));
  add_volume_event(*plan, where, "storage-volume-deleted");
  plan->after.push_back({"volume.destroy", {{"pool", where.pool}, {"volume", where.volume(content_of(*record))}}});
  remove_snapshots(*plan, records, where);
  forget_backups(*plan, records, where);
  return plan;
}

} // namespace troupe
