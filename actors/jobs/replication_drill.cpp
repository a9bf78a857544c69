#include "actors/jobs/drill.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// A copy inherits each key and device that the request does not name.
outcome<void> copy_replica(job_run& run, const spec_record& replica, const std::string& name, expansion settings) {
  auto source = replica.read([&](schema::InstanceSpec::Reader s) {
    for (auto entry : s.getConfig()) settings.config.emplace(text(entry.getKey()), "");
    for (const auto& [device, options] : to_map(s.getDevices()))
      settings.devices.emplace(device, config_map{{"type", "none"}});
    return nlohmann::json{
        {"type", "copy"}, {"project", text(s.getProject())}, {"source", text(s.getName())}, {"instance_only", true}};
  });
  for (auto& [device, options] : settings.devices) options.erase("exclusive"); // the drill has copied the volumes
  nlohmann::json post{{"name", name},
                      {"profiles", nlohmann::json::array()},
                      {"config", settings.config},
                      {"devices", settings.devices},
                      {"source", source}};
  auto body = TRY(message_from<schema::CreateInstance>(post));
  return run.perform(role::instances, envelope<schema::CreateInstance>{body, run.head_in(drill_name(run))});
}

outcome<drill_source::instance> replica_for_drill(job_run& run, const std::string& key) {
  auto records = run.context.records();
  auto replica = own_instance(records, key);
  if (!replica) return fail(fault::not_found, "The replica has been deleted");
  auto out = replica->read([&](auto s) {
    return drill_source::instance{expand(records, s), s.getType() != schema::InstanceType::CONTAINER};
  });
  for (const auto& [name, disk] : out.settings.devices)
    if (is_custom_disk(disk)) out.volumes[name] = volume_of_disk(records, instance_at(key).project, disk).key();
  out.create = std::bind_front(copy_replica, std::ref(run), *replica);
  return out;
}

outcome<void> copy_volume_replica(job_run& run, const std::string& key, const volume_place& copy,
                                  const config_map& config) {
  auto parts = split(key, '/');
  nlohmann::json source{
      {"type", "copy"}, {"project", parts[0]}, {"pool", parts[1]}, {"name", parts[2]}, {"volume_only", true}};
  auto body = TRY(message_from<schema::VolumesPost>({{"name", copy.name}, {"config", config}, {"source", source}}));
  return run.perform(role::pools, create_volume{copy.pool, {body, run.head_in(copy.project)}});
}

outcome<void> record_replica_test(const job_run& run, const record_key& of) {
  auto state = find_replica(run.context.records(), run.job, of);
  if (!state) return {};
  state->tested_at = now_ns();
  return save_replica(run, of, *state);
}

} // namespace

outcome<void> drill_replicas(job_run& run) {
  TRY(convert_replicas(run));
  drill_source source{{},
                      std::bind_front(replica_for_drill, std::ref(run)),
                      std::bind_front(copy_volume_replica, std::ref(run)),
                      std::bind_front(record_replica_test, std::ref(run))};
  std::set<std::string> names;
  for (const auto& [key, state] : all_replicas(run))
    if (key.first == table::instances && !state.has_failed_over && !state.is_source_deleted &&
        matches_names(run.patterns(), *names.insert(source_name_of(run, key.second)).first))
      source.originals.push_back(key);
  TRY(check_listed_names({{"instances", run.patterns()}}, "instances", names));
  auto done = run_drill(run, source);
  if (auto server = replication_source::connect(run))
    replicator{run, *server}.report_to_source(); // or else the next run does
  return done;
}

} // namespace troupe
