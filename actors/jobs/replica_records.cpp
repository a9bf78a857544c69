#include "actors/jobs/replica_records.hpp"

#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/config_key.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

constexpr const char *replica_time_key = "user.troupe.replica.updated_at",
                     *replica_status_key = "user.troupe.replica.status", *failed_over_key = "user.troupe.failover.job";
constexpr const char* replica_creation_key =
    "user.troupe.replica.created_at"; // of older releases; it does not fit a copy

std::optional<replica_state> state_in_keys(config_map config, const std::string& job, int64_t created_at) {
  bool has_failed_over = config[failed_over_key] == job;
  if (auto own = to_rfc3339(created_at);
      (!has_failed_over && config[replica_job_key] != job) || get(config, replica_creation_key, own) != own)
    return std::nullopt;
  return replica_state{.origin = config[replica_origin_key],
                       .status = config[replica_status_key],
                       .updated_at = from_rfc3339(config[replica_time_key]).value_or(0),
                       .has_failed_over = has_failed_over};
}

template <class Reader>
std::optional<replica_state> read_replica(const snapshot& records, const job_record& job, const record_key& of,
                                          Reader spec) {
  auto config = to_map(spec.getConfig());
  if (!spec.hasReplica()) {
    auto found = state_in_keys(config, job.name, spec.getCreatedAt());
    auto keys_count = [&](auto s) { return !s.getHasRecords() || view(s.getReceiving()) == of.second; };
    return found && stored_job_state(records, job, own_member(records)).read(keys_count) ? found : std::nullopt;
  }
  auto r = spec.getReplica();
  if (view(r.getJob()) != job.name || (!r.getFailedOver() && config[replica_job_key] != job.name) ||
      (r.getSelf().size() > 0 && view(r.getSelf()) != id_of_record(records, of).id))
    return std::nullopt;
  return replica_state{r.getOrigin(),    r.getSourceId(), r.getSourceServer(),  r.getStatus(),
                       r.getUpdatedAt(), r.getTestedAt(), r.getSourceDeleted(), r.getFailedOver()};
}

template <class Schema>
write put_replica(const snapshot& records, const std::string& job, const record_key& of, const message<Schema>& record,
                  const replica_state& state) {
  auto config = config_in(record);
  show_replica_state(config, job, state);
  return put(of.first, of.second, changed(with_config(record, config), [&](auto spec) {
               auto r = spec.initReplica();
               r.setJob(job);
               r.setSelf(id_of_record(records, of).id);
               r.setOrigin(state.origin);
               r.setSourceId(state.source_id);
               r.setSourceServer(state.source_server);
               r.setStatus(state.status);
               r.setUpdatedAt(state.updated_at);
               r.setTestedAt(state.tested_at);
               r.setSourceDeleted(state.is_source_deleted);
               r.setFailedOver(state.has_failed_over);
             }));
}

} // namespace

std::optional<replica_state> find_replica(const snapshot& records, const job_record& job, const record_key& of) {
  auto read = [&](const auto& record) -> std::optional<replica_state> {
    return record ? record->read([&](auto spec) { return read_replica(records, job, of, spec); }) : std::nullopt;
  };
  return of.first == table::instances ? read(own_instance(records, of.second)) : read(own_volume(records, of.second));
}

std::map<record_key, replica_state> all_replicas(const job_run& run) {
  auto records = run.context.records();
  std::map<record_key, replica_state> out;
  for (auto where : {table::instances, table::custom_volumes})
    for (const auto& key : keys_of(records, where))
      if (auto state = find_replica(records, run.job, {where, key})) out[{where, key}] = *state;
  return out;
}

void show_replica_state(config_map& config, const std::string& job, const replica_state& state) {
  std::erase_if(config,
                [](auto& entry) { return matches_key("user.troupe.replica. user.troupe.failover.", entry.first); });
  config[state.has_failed_over ? failed_over_key : replica_job_key] = job;
  if (!state.origin.empty()) config[replica_origin_key] = state.origin;
  if (state.updated_at > 0) config[replica_time_key] = to_rfc3339(state.updated_at / second_ns * second_ns);
  if (!state.status.empty() && !state.has_failed_over)
    config[replica_status_key] = state.is_source_deleted ? "Deleted" : state.status;
}

outcome<void> save_replica(const job_run& run, const record_key& of, const replica_state& state,
                           const instance_edit& edit) {
  if (run.is_dry) return {};
  return run.context.commit_planned([&](const snapshot& records) -> outcome<batch> {
    auto seen = unchanged(records, of.first, of.second);
    if (!seen.value) return fail(fault::not_found, "The replica has been deleted");
    auto head = run.head_in(of.second.substr(0, of.second.find('/')));
    if (of.first == table::custom_volumes) {
      auto volume = volume_record::from_bytes(*seen.value);
      auto where = place_of(volume);
      return batch{{seen},
                   {put_replica(records, run.job.name, of, volume, state)},
                   {lifecycle_event(*head, "storage-volume", where.pool + "/custom/" + where.name,
                                    "storage-volume-updated", where.url())}};
    }
    auto instance = spec_record::from_bytes(*seen.value);
    auto name = of.second.substr(of.second.find('/') + 1);
    return batch{{seen},
                 {put_replica(records, run.job.name, of, edit ? edit(records, instance) : instance, state)},
                 {lifecycle_event(*head, "instance", name, "instance-updated", "/1.0/instances/" + name)}};
  });
}

spec_record with_start_protection(const spec_record& instance, bool is_protected) {
  auto config = config_in(instance);
  config.erase(start_protection);
  if (is_protected) config[start_protection] = "true";
  return with_config(instance, config);
}

outcome<void> convert_replicas(const job_run& run) {
  auto [is_converted, receiving] = run.state().read([](auto s) {
    return std::pair{s.getHasRecords(), text(s.getReceiving())};
  });
  if (is_converted && receiving.empty()) return {};
  for (const auto& [key, state] : all_replicas(run))
    if (!is_converted || key.second == receiving) TRY(save_replica(run, key, state));
  return run.change_state([](auto s) {
    s.setHasRecords(true);
    s.setReceiving("");
  });
}

outcome<void> expect_replica(const job_run& run, const std::string& key) {
  return run.change_state([&](auto s) { s.setReceiving(key); });
}

} // namespace troupe
