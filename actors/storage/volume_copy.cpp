#include "actors/storage/volume_copy.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/records/location.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/may_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

// A disk cannot shrink, and an ISO volume is as large as its image.
outcome<void> fit_size(saga& plan, const snapshot& records, const volume_record& target, const volume_source& from,
                       config_map& config) {
  auto had = parse_size(get(config, "size", usual_disk_size)).value_or(0),
       needs = parse_size(get(from.config, "size", usual_disk_size)).value_or(0);
  if (!is_disk(from.content) || needs == had || (needs < had && from.content == "block")) return {};
  auto where = place_of(target);
  config["size"] = get(from.config, "size", usual_disk_size);
  plan.commit.writes.push_back(
      put(table::custom_volumes, where.key(), changed(target, [&](schema::VolumeSpec::Builder v) {
            fill(v.initConfig(static_cast<unsigned>(config.size())), config);
          })));
  return needs > had ? claim_volume(plan, records, where, from.content, config) : outcome<void>{};
}

// What the client says of a volume on another server.
outcome<volume_source> announced_source(schema::VolumesPost::Reader post) {
  auto content = TRY(content_named(view(post.getContentType())));
  auto config = to_map(post.getConfig());
  TRY(settle_size(content, "", config));
  return volume_source{.content = content, .config = config};
}

} // namespace

saga_step volume_source::copy_to(const std::string& pool, const std::string& target, const config_map& wanted) const {
  auto step = copy_step(pool, target, place.pool, volume, std::string{content == "iso" ? "" : get(wanted, "size")});
  if (content == "iso") step.args.emplace("iso", "true");
  return with_options(std::move(step), driver_options(wanted));
}

outcome<void> volume_source::complete(saga& plan, const snapshot& records, const volume_place& target) const {
  also_admit(plan, [source = place](const snapshot& now) -> outcome<batch> {
    if (auto record = find_volume(now, source)) TRY(check_not_server_volume(*record));
    return batch{};
  });
  auto id = id_of_record(records, {table::custom_volumes, place.key()}).id;
  plan.commit.writes.push_back(record_original({table::custom_volumes, target.key()}, id));
  return with_snapshots ? copy_snapshots(plan, records, place, target) : outcome<void>{};
}

outcome<volume_source> find_volume_source(const snapshot& records, const header& head, schema::VolumesPost::Reader post,
                                          const std::string& to_pool) {
  auto source = post.getSource();
  auto project = source.getProject().size() ? text(source.getProject()) : head.project;
  auto named = text(source.getName());
  auto slash = named.find('/');
  volume_source out{{home_of(records, project, feature::volumes), text(source.getPool()), named.substr(0, slash)}};
  auto record = find_volume(records, out.place);
  auto volume = volume_entity(project, out.place);
  if (!record || !head.who.may("can_view", volume)) return fail(fault::not_found, "Storage volume not found");
  if (!may_read(head.who, volume)) return fail(fault::forbidden, "not authorized");
  if (is_tenant(head.who)) TRY(check_not_suspended(records, project));
  TRY(check_not_server_volume(*record));
  out.config = record->read([](auto v) { return to_map(v.getConfig()); });
  out.content = content_of(*record);
  if (auto wanted = view(post.getContentType()); !wanted.empty() && wanted != out.content)
    return fail(fault::invalid, "A copy must have the content type of its source, which is " + out.content);
  if (slash != named.npos) {
    out.volume = volume_of(TRY(find_volume_snapshot(records, out.place, named.substr(slash + 1))));
    return out;
  }
  TRY(check_of_one_moment(records, out.place, out.content, to_pool));
  out.volume = out.place.volume(out.content);
  out.with_snapshots = !source.getVolumeOnly();
  return out;
}

outcome<std::shared_ptr<saga>> plan_volume_refresh(const snapshot& records,
                                                   const envelope<schema::VolumesPost>& request,
                                                   const volume_record& target) {
  auto& head = *request.head;
  auto where = place_of(target);
  if (!head.who.may("can_edit", volume_entity(head.project, where)))
    return fail(fault::forbidden, "Refreshing a storage volume requires permission to edit it");
  TRY(check_not_server_volume(target));
  TRY(check_not_on_other_member(records, where));
  bool migrates = request.body.read([](auto post) { return view(post.getSource().getType()) == "migration"; });
  auto from = TRY(request.body.read([&](auto post) {
    return migrates ? announced_source(post) : find_volume_source(records, head, post, where.pool);
  }));
  if (from.place.key() == where.key()) return fail(fault::invalid, "A storage volume cannot be refreshed from itself");
  if (from.content != content_of(target))
    return fail(fault::invalid, "A storage volume can be refreshed only from a volume of the same content type");
  auto plan = volume_saga(where, request.head, "volume.refresh", "Refreshing storage volume");
  auto config = target.read([](auto v) { return to_map(v.getConfig()); });
  TRY(fit_size(*plan, records, target, from, config));
  TRY(require_no_running_user(*plan, records, where));
  retire_content(*plan, records, where);
  auto volume = where.volume(from.content), copy = volume + '.' + make_uuid_v4();
  plan->after.push_back({"volume.replace", {{"pool", where.pool}, {"volume", volume}, {"by", copy}}});
  plan->commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  if (migrates) {
    auto step = request.body.read([&](auto post) { return receive_volume_step(where, from.content, config, post); });
    step.args["volume"] = copy;
    step.args["base"] = volume;
    plan->before.push_back(std::move(step));
    settle_received_volume(*plan, records, where);
    add_volume_event(*plan, where, "storage-volume-updated");
    return plan;
  }
  record_key source{table::custom_volumes, from.place.key()};
  TRY(check_refresh_source(records, {table::custom_volumes, where.key()},
                           {id_of_record(records, source).id, dates_of_snapshots(records, source)}));
  plan->before.push_back(from.copy_to(where.pool, copy, config));
  add_volume_event(*plan, where, "storage-volume-updated", {{"refreshed_from", from.place.url()}});
  TRY(from.complete(*plan, records, where));
  return plan;
}

} // namespace troupe
