#include "actors/cluster/volume_journey.hpp"

#include "actors/storage/volume_copy.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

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

member_request volume_arrival_request(std::shared_ptr<const header> head, const volume_place& volume,
                                      const std::string& mark, bool is_shared) {
  return request_about(std::move(head), volume.name, [&](request_builder ask) {
    ask.setPool(volume.pool);
    auto arrive = ask.initArrive();
    arrive.setName(volume.name);
    arrive.setMark(mark);
    arrive.setShared(is_shared);
  });
}

outcome<void> send_volume_to_member(job_context& job, const step_act& departure) {
  auto where = transferred_volume(departure.step());
  auto to = member_at(departure.arg("to"));
  TRY(job.commit({{}, {{table::counters, departure_mark(where.key()), departure.operation()}}}));
  bool is_shared = is_true(departure.arg("shared"));
  auto request = volume_arrival_request(job.head, where, departure.operation(), is_shared);
  auto arrival = TRY(call_member_and_wait(job.with, to, request));
  if (is_shared) return job.await_at(to, operation_in(arrival), on_cancel::finish, false);
  return push_to_member(job, job.self(), {job.head->project, where.name, where.pool}, to, arrival);
}

outcome<job_request> plan_copy_from_member(const snapshot& records, const create_volume& request) {
  auto& head = request.request.head;
  if (head->plan) return fail(fault::unsupported, "A copy of a volume between cluster members cannot be planned");
  return request.request.body.read([&](schema::VolumesPost::Reader post) -> outcome<job_request> {
    auto from = TRY(find_volume_source(records, *head, post, request.pool));
    auto to = place_of(records, *head, request.pool, text(post.getName()));
    if (to.key() == from.place.key())
      return fail(fault::already_exists, "A volume by that name already exists on the storage pool; its name is "
                                         "unique in the cluster");
    auto migration = as_migration(request.request.body, from);
    TRY(plan_of(records, create_volume{request.pool, {migration, head}})); // so that a refusal is the response
    auto name = view(post.getSource().getName());
    pushed_data source{.project = from.place.project,
                       .name = from.place.name,
                       .pool = from.place.pool,
                       .volume_only = !from.with_snapshots};
    if (auto slash = name.find('/'); slash != name.npos) source.snapshot = name.substr(slash + 1);
    auto work = [=, owner = member_of_source(records, request)](job_context& job) {
      auto receive = [&](request_builder ask) {
        ask.setPool(to.pool);
        migration.read([&](auto wanted) { ask.setReceiveCopy(wanted); });
      };
      return job.step({"transfer", "Transfer the volume"}, [&]() -> outcome<void> {
        auto asked = request_about(job.head_as(head->who, head->project), to.name, receive);
        auto arrival = TRY(call_member_and_wait(job.with, job.self(), asked));
        auto done = push_to_member(job, owner, source, job.self(), arrival);
        return done || !job.is_cancelled() ? done : job_cancelled();
      });
    };
    begin_live operation{.kind = "volume.copy",
                         .description = "Copying storage volume",
                         .entity = "storage-volume/" + to.key(),
                         .head = head,
                         .resources = {{"storage_volumes", {to.url()}}}};
    return job_request{std::move(operation), {}, std::move(work)};
  });
}

} // namespace troupe
