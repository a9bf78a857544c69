#include "actors/storage/volumes.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/policy.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_keys.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "backends/storage/pool_quotas.hpp"
#include "messages/may_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <algorithm>

namespace troupe {
namespace {

using plan_ptr = std::shared_ptr<saga>;

plan_ptr new_saga(const volume_place& where, std::shared_ptr<const header> head, std::string kind,
                  std::string description) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = std::move(head);
  plan->entity = "storage-volume/" + where.key();
  plan->resources = {{"storage_volumes", {where.url()}}};
  return plan;
}

void tell(saga& plan, const volume_place& where, std::string_view action, config_map context = {}) {
  context.emplace("type", "custom");
  plan.commit.events.push_back(lifecycle_event(*plan.head, "storage-volume", where.pool + "/custom/" + where.name,
                                               std::string{action}, where.url(), context));
}

// As limits know it.
std::string counted_as(const volume_place& where) { return '@' + where.pool + '/' + where.name; }

// What it takes of the limits of the project that it is in, granted before and judged again at the commit. `from`:
// where it was, if it moves; within a project it counts once, on each pool as long as it may turn out to be there.
outcome<void> claim(saga& plan, const snapshot& records, const volume_place& where, const config_map& config,
                    const volume_place* from = nullptr) {
  auto in = find_project(records, where.project);
  auto use = use_of_volume(in, where.pool, config);
  if (!use) return tl::unexpected{use.error()};
  bool stays = from && from->project == where.project;
  auto was = counted_as(stays ? *from : where);
  if (is_limited(in.config)) {
    plan.claim = *use;
    plan.claimant = in_project(where.project, was);
    if (stays) {
      plan.claim->pools[from->pool] = use->disk;
      plan.claimant += '\n' + counted_as(where);
    }
  }
  plan.admit = [where, config, was, granted = plan.claim.value_or(project_use{})](const snapshot& now) {
    auto in_now = find_project(now, where.project);
    return use_of_volume(in_now, where.pool, config).and_then([&](const project_use& use_now) {
      return admit_use(now, in_now, was, use_now, granted);
    });
  };
  return {};
}

outcome<void> check_new(const snapshot& records, const volume_place& where) {
  if (auto good = check_plain_name("Storage volume", where.name); !good) return good;
  if (!records.get(table::pools, where.pool)) return fail(fault::not_found, "Storage pool not found");
  if (records.get(table::custom_volumes, where.key()))
    return fail(fault::already_exists, "A volume by that name already exists on the storage pool");
  return {};
}

/// What a new volume begins as, and whose snapshots come along.
struct beginning {
  saga_step step;
  std::string content;
  std::optional<volume_place> with_snapshots_of = {};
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
  if (type == "migration") return fail(fault::unsupported, "Volumes of other servers cannot be copied yet");
  if (type.empty() && source.getName().size() == 0) {
    auto content = content_named(view(post.getContentType()));
    if (!content) return tl::unexpected{content.error()};
    if (*content == "iso" && !request.restores)
      return fail(fault::invalid, "An ISO volume is created by an upload, or from a URL");
    if (auto good = settle_size(*content, "", config); !good) return tl::unexpected{good.error()};
    config_map args{
        {"pool", where.pool}, {"volume", where.volume(*content)}, {"size", std::string{get(config, "size")}}};
    return beginning{{"volume.create", std::move(args)}, *content};
  }
  if (type != "copy") return fail(fault::invalid, "Unknown source type: " + std::string{type});
  if (source.getRefresh()) return fail(fault::unsupported, "Volumes cannot be refreshed yet");
  auto project = source.getProject().size() ? text(source.getProject()) : head.project;
  auto named = text(source.getName());
  auto slash = std::min(named.find('/'), named.size());
  volume_place from{home_of(records, project, feature::volumes), text(source.getPool()), named.substr(0, slash)};
  auto original = find_volume(records, from);
  entity thing{"storage_volume", project, from.pool + "/custom/" + from.name};
  if (!original || !head.who.may("can_view", thing)) return fail(fault::not_found, "Storage volume not found");
  if (!may_read(head.who, thing)) return fail(fault::forbidden, "not authorized");
  auto had = original->read([](auto v) { return to_map(v.getConfig()); });
  if (!post.hasConfig()) config = had;
  auto content = content_of(*original);
  if (auto wanted = view(post.getContentType()); !wanted.empty() && wanted != content)
    return fail(fault::invalid, "A copy must have the content type of its source, which is " + content);
  if (auto good = settle_size(content, get(had, "size"), config); !good) return tl::unexpected{good.error()};
  auto volume = from.volume(content);
  if (slash == named.size())
    if (auto good = check_of_one_moment(records, from, content, where.pool); !good) return tl::unexpected{good.error()};
  if (slash < named.size()) {
    auto taken = load<schema::VolumeSnapshotSpec>(records, volume_snapshots_table,
                                                  volume_snapshot_key(from, named.substr(slash + 1)));
    if (!taken) return fail(fault::not_found, "Storage volume snapshot not found");
    volume = volume_of(*taken);
  }
  auto size = content == "iso" ? std::string{} : std::string{get(config, "size")};
  beginning out{copy_step(where.pool, where.volume(content), from.pool, volume, size), content};
  if (slash == named.size() && !source.getVolumeOnly()) out.with_snapshots_of = from;
  return out;
}

// It is gone here, and made and read there. What that project borrows lies in yet another one, which is asked as well.
outcome<void> judge_leaving(const snapshot& records, const header& head, const volume_place& from,
                            const std::string& project, const volume_place& to) {
  constexpr std::string_view make = "can_create_storage_volumes";
  if (!records.get(table::projects, project) || !head.who.may(make, the_project(project)))
    return fail(fault::not_found, "Project not found");
  if (!head.who.may(make, the_project(to.project)))
    return fail(fault::forbidden,
                "The project uses the custom volumes of project \"" + to.project + "\", where you may not create any");
  if (from.project == to.project) return {};
  entity volume{"storage_volume", head.project, from.pool + "/custom/" + from.name};
  if (!head.who.may("can_delete", volume) || !may_read(head.who, volume))
    return fail(fault::forbidden, "Moving a volume out of its project requires permission to delete it and to read it");
  if (!snapshots_of(records, from).empty())
    if (auto good = check_snapshots_allowed(find_project(records, to.project)); !good) return good;
  return backups_of(records, from).empty() ? outcome<void>{} : check_backups_allowed(find_project(records, to.project));
}

outcome<void> check_unused(const snapshot& records, const volume_place& where) {
  auto users = users_of_volumes(records, where.pool);
  auto at = users.find(where.key());
  if (at == users.end()) return {};
  return fail(fault::in_use, "The storage volume is still in use by " + at->second.front());
}

} // namespace

outcome<void> check_volume_config(const snapshot& records, const std::string& pool, std::string_view content,
                                  const config_map& config) {
  TRY(check_config(volume_keys, config));
  if (is_true(get(config, "security.shifted")) && is_true(get(config, "security.unmapped")))
    return fail(fault::invalid, "security.unmapped and security.shifted are mutually exclusive");
  if (content != "block" && !get(config, "security.shared").empty())
    return fail(fault::invalid, "\"security.shared\" is for block volumes only; all others are shared anyway");
  auto on = load<schema::PoolSpec>(records, table::pools, pool);
  return is_disk(content) || get(config, "size").empty() || !on ? outcome<void>{} : on->read(check_quotas);
}

bool is_download(const create_volume& request) {
  return request.request.body.read([](auto post) { return view(post.getSource().getType()) == "url"; });
}

outcome<plan_ptr> plan_of(const snapshot& records, const create_volume& request) {
  return request.request.body.read([&](schema::VolumesPost::Reader post) -> outcome<plan_ptr> {
    auto& head = *request.request.head;
    auto where = place_of(records, head, request.pool, text(post.getName()));
    if (auto type = view(post.getType()); !type.empty() && type != "custom")
      return fail(fault::invalid, "Only volumes of type \"custom\" can be created");
    if (auto good = check_new(records, where); !good) return tl::unexpected{good.error()};
    if (auto good = check_text("description", view(post.getDescription())); !good) return tl::unexpected{good.error()};
    auto config = to_map(post.getConfig());
    std::erase_if(config, [](auto& entry) { return entry.second.empty() || entry.first.starts_with("volatile."); });
    auto begun = request.upload ? begin_import(where, *request.upload, config)
                                : begin_volume(records, request, where, post, config);
    if (!begun) return tl::unexpected{begun.error()};
    if (auto good = check_volume_config(records, where.pool, begun->content, config); !good)
      return tl::unexpected{good.error()};
    bool copies = begun->step.kind == "volume.copy";
    auto plan = new_saga(where, request.request.head, "volume.create",
                         copies ? "Copying storage volume" : "Creating storage volume");
    if (auto good = claim(*plan, records, where, config); !good) return tl::unexpected{good.error()};
    if (request.upload) plan->input = request.upload;
    plan->before.push_back(std::move(begun->step));
    if (begun->with_snapshots_of)
      if (auto good = copy_snapshots(*plan, records, *begun->with_snapshots_of, where); !good)
        return tl::unexpected{good.error()};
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
    tell(*plan, where, "storage-volume-created");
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
    if (auto good = check_text("description", view(wish.getDescription())); !good) return tl::unexpected{good.error()};
    auto before = record->read([](auto v) { return to_map(v.getConfig()); });
    auto config = to_map(wish.getConfig());
    auto content = content_of(*record);
    if (request.patch)
      for (auto& [key, value] : before) config.emplace(key, value);
    std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
    if (auto good = settle_size(content, get(before, "size"), config); !good) return tl::unexpected{good.error()};
    if (auto good = check_volume_config(records, where.pool, content, config); !good)
      return tl::unexpected{good.error()};
    auto plan = new_saga(where, request.request.head, "volume.update", "Updating storage volume");
    for (std::string key : {"security.shifted", "security.unmapped"})
      if (is_true(get(before, key)) != is_true(get(config, key)) && !running_users(records, where).empty())
        return fail(fault::in_use, "Cannot change " + key + " while running instances use the volume");
    auto had = get(before, "size"), size = get(config, "size");
    bool grows = size.empty() || parse_size(size).value_or(0) > parse_size(had).value_or(0);
    if (had != size) {
      if (auto good = grows ? claim(*plan, records, where, config) : outcome<void>{}; !good)
        return tl::unexpected{good.error()};
      plan->before.push_back({"volume.limit",
                              {{"pool", where.pool},
                               {"volume", where.volume(content)},
                               {"size", std::string{size}},
                               {"was", std::string{had}}}});
    }
    if (had != size && is_disk(content)) // they show their guests how large it is now
      for (auto& [project, name] : running_users(records, where))
        plan->after.push_back({"instance.follow", {{"project", project}, {"name", name}, {"disks", "true"}}});
    plan->commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
    plan->commit.writes.push_back(
        put(table::custom_volumes, where.key(), changed(*record, [&](schema::VolumeSpec::Builder v) {
              if (!request.patch || wish.hasDescription()) v.setDescription(wish.getDescription());
              fill(v.initConfig(static_cast<unsigned>(config.size())), config);
            })));
    tell(*plan, where, "storage-volume-updated");
    return plan;
  });
}

outcome<plan_ptr> plan_of(const snapshot& records, const move_volume& request) {
  auto from = place_of(records, *request.request.head, request.pool, request.name);
  auto record = find_volume(records, from);
  if (!record) return tl::unexpected{record.error()};
  return request.request.body.read([&](schema::VolumePost::Reader post) -> outcome<plan_ptr> {
    auto& head = *request.request.head;
    if (post.hasTarget() || (post.getMigration() && post.getPool().size() == 0 && post.getProject().size() == 0))
      return fail(fault::unsupported, "Volumes cannot be sent to other servers yet");
    auto to = from;
    if (post.getName().size()) to.name = text(post.getName());
    if (post.getPool().size()) to.pool = text(post.getPool());
    if (auto project = text(post.getProject()); !project.empty()) {
      to.project = home_of(records, project, feature::volumes);
      if (auto good = judge_leaving(records, head, from, project, to); !good) return tl::unexpected{good.error()};
    }
    if (auto good = check_new(records, to); !good) return tl::unexpected{good.error()};
    if (auto good = check_unused(records, from); !good) return tl::unexpected{good.error()};
    auto config = record->read([](auto v) { return to_map(v.getConfig()); });
    auto content = content_of(*record);
    if (auto good = check_volume_config(records, to.pool, content, config); !good) return tl::unexpected{good.error()};
    bool renames = from.pool == to.pool;
    auto plan = new_saga(from, request.request.head, "volume.move",
                         renames ? "Renaming storage volume" : "Moving storage volume");
    plan->resources = {{"storage_volumes", {to.url()}}};
    if (from.project != to.project || from.pool != to.pool)
      if (auto good = claim(*plan, records, to, config, &from); !good) return tl::unexpected{good.error()};
    if (renames) {
      plan->before.push_back(
          {"volume.rename", {{"pool", to.pool}, {"from", from.volume(content)}, {"to", to.volume(content)}}});
    } else {
      plan->before.push_back(
          copy_step(to.pool, to.volume(content), from.pool, from.volume(content), std::string{get(config, "size")}));
      plan->after.push_back({"volume.destroy", {{"pool", from.pool}, {"volume", from.volume(content)}}});
    }
    plan->commit.conditions = {unchanged(records, table::custom_volumes, from.key()),
                               absent(table::custom_volumes, to.key()), unchanged(records, table::pools, to.pool)};
    plan->commit.writes = {erase(table::custom_volumes, from.key()),
                           put(table::custom_volumes, to.key(), changed(*record, [&](schema::VolumeSpec::Builder v) {
                                 v.setName(to.name);
                                 v.setPool(to.pool);
                                 v.setProject(to.project);
                               }))};
    plan->commit.renames.push_back({table::custom_volumes, from.key(), to.key()});
    move_snapshots(*plan, records, from, to);
    move_backups(*plan, records, from, to);
    tell(*plan, to, "storage-volume-renamed", {{"old_name", from.name}});
    return plan;
  });
}

outcome<plan_ptr> plan_of(const snapshot& records, const delete_volume& request) {
  auto where = place_of(records, *request.head, request.pool, request.name);
  auto record = find_volume(records, where);
  if (!record) return tl::unexpected{record.error()};
  if (auto good = check_unused(records, where); !good) return tl::unexpected{good.error()};
  auto plan = new_saga(where, request.head, "volume.delete", "Deleting storage volume");
  plan->commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  plan->commit.writes.push_back(erase(table::custom_volumes, where.key()));
  tell(*plan, where, "storage-volume-deleted");
  plan->after.push_back({"volume.destroy", {{"pool", where.pool}, {"volume", where.volume(content_of(*record))}}});
  remove_snapshots(*plan, records, where);
  forget_backups(*plan, records, where);
  return plan;
}

} // namespace troupe
