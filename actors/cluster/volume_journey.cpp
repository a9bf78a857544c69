#include "actors/cluster/volume_journey.hpp"

#include "actors/storage/volume_copy.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/json.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

std::string volumes_path(const std::string& pool) {
  return "/1.0/storage-pools/" + percent_encoded(pool) + "/volumes/custom";
}

std::string volume_path(const volume_place& where) {
  return volumes_path(where.pool) + '/' + percent_encoded(where.name);
}

// The request that this member receives the copy with.
message<schema::VolumesPost> as_migration(const message<schema::VolumesPost>& copy, const volume_source& from) {
  return changed(copy, [&](schema::VolumesPost::Builder post) {
    bool refresh = post.getSource().getRefresh();
    auto config = post.hasConfig() ? to_map(post.asReader().getConfig()) : from.config;
    if (is_disk(from.content)) config.emplace("size", get(from.config, "size"));
    fill(post.initConfig(static_cast<unsigned>(config.size())), config);
    post.setContentType(from.content);
    auto source = post.initSource();
    source.setType("migration");
    source.setMode("push");
    source.setVolumeOnly(!from.with_snapshots);
    source.setRefresh(refresh);
  });
}

} // namespace

outcome<void> send_volume_to_member(const services& with, const step_act& departure) {
  auto where = transferred_volume(departure.step());
  auto job = member_job{with, departure.head}.trusted();
  auto to = member_at(departure.arg("to"));
  TRY(job.commit({{}, {{table::counters, departure_mark(where.key()), departure.operation()}}}));
  nlohmann::json body{{"name", where.name}, {"mark", departure.operation()}};
  bool is_shared = is_true(departure.arg("shared"));
  if (is_shared) body["shared"] = true;
  auto arrival = TRY(job.ask(to, "POST", "/internal/cluster/arrivals?pool=" + percent_encoded(where.pool), body));
  if (is_shared) return job.await(to, arrival);
  return push_to_member(job, job.self(), volume_path(where), {}, to, arrival);
}

outcome<copy_from_member> plan_copy_from_member(const snapshot& records, const create_volume& request) {
  auto& head = request.request.head;
  return request.request.body.read([&](schema::VolumesPost::Reader post) -> outcome<copy_from_member> {
    auto from = TRY(find_volume_source(records, *head, post, request.pool));
    auto to = place_of(records, *head, request.pool, text(post.getName()));
    if (to.key() == from.place.key())
      return fail(fault::already_exists, "A volume by that name already exists on the storage pool; its name is "
                                         "unique in the cluster");
    auto migration = as_migration(request.request.body, from);
    TRY(plan_of(records, create_volume{request.pool, {migration, head}})); // so that a refusal is the response
    auto name = view(post.getSource().getName());
    auto path = volume_path(from.place);
    if (auto slash = name.find('/'); slash != name.npos)
      path += "/snapshots/" + percent_encoded(name.substr(slash + 1));
    auto work = [=, owner = member_of_source(records, request)](const member_job& job) -> outcome<void> {
      auto arrival = TRY(job.ask(job.self(), "POST", volumes_path(to.pool), nlohmann::json::parse(to_json(migration))));
      return push_to_member(job.trusted().in(from.place.project), owner, path, {{"volume_only", !from.with_snapshots}},
                            job.self(), arrival);
    };
    begin_live operation{.kind = "volume.copy",
                         .description = "Copying storage volume",
                         .entity = "storage-volume/" + to.key(),
                         .head = head,
                         .resources = {{"storage_volumes", {to.url()}}}};
    return copy_from_member{std::move(operation), std::move(work)};
  });
}

} // namespace troupe
