#include "actors/jobs/replica_guards.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/shared_pools.hpp"
#include "messages/time.hpp"

namespace troupe {
namespace {

int64_t source_created_at(const nlohmann::json& source) {
  return from_rfc3339(source.value("created_at", "")).value_or(0);
}

std::optional<replica_state> standby_state(const snapshot& records, const job_record& job, const record_key& of) {
  auto found = find_replica(records, job, of);
  return found && !found->has_failed_over ? found : std::nullopt;
}

record_key key_of_replica(const spec_record& instance) {
  return {table::instances, instance.read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); })};
}

std::string origin_shown_by(const nlohmann::json& source) {
  return source.value("config", config_map{})[replica_origin_key];
}

bool can_write_volume(const snapshot& records, schema::InstanceSpec::Reader instance, const volume_place& where) {
  return std::ranges::any_of(expand(records, instance).devices, [&](auto& entry) {
    return is_disk_of(records, view(instance.getProject()), entry.second, where) &&
           !is_true(get(entry.second, "readonly"));
  });
}

// If the replica has no origin yet, its source must be older than its data.
template <class Schema>
bool has_replica_origin(const message<Schema>& replica, const replica_state& state, const std::string& origin,
                        const nlohmann::json& source, int64_t updated_at) {
  if (!state.origin.empty()) return state.origin == origin;
  return source_created_at(source) <= std::max(updated_at, replica.read([](auto r) { return r.getCreatedAt(); }));
}

// This finds an older instance that was renamed to the name of a replica without an origin.
bool has_other_macs(const config_map& replica, const nlohmann::json& source) {
  return std::ranges::any_of(source.value("config", config_map{}), [&](auto& entry) {
    return entry.first.ends_with(".hwaddr") && get(replica, entry.first, entry.second) != entry.second;
  });
}

outcome<void> check_not_restored(const config_map& replica, const nlohmann::json& source) {
  auto time = source.value("config", config_map{})[restored_at_key];
  if (time.empty() || time == get(replica, restored_at_key)) return {};
  return fail(fault::wrong_state, "It was deleted and restored on the source, so the replica may have newer data");
}

} // namespace

// LXD may assign the UUID only at the first start, and an import keeps the time of creation.
std::string source_instance_origin(const nlohmann::json& source) {
  return source.value("/config/volatile.uuid"_json_pointer, to_rfc3339(source_created_at(source)));
}

// Old releases of LXD do not record when a volume was created.
std::string source_volume_origin(const nlohmann::json& source, const std::string& pool) {
  auto created_at = source_created_at(source);
  return created_at > 0 ? to_rfc3339(created_at) : in_project(source.value("project", ""), pool);
}

bool has_run_since(const snapshot& records, const spec_record& instance, int64_t time) {
  auto status = instance.read([&](auto s) { return shown_status_of(records, s); });
  return status.read([&](auto s) { return s.getMonitor() > 0 || s.getLastUsedAt() > time; });
}

outcome<void> check_instance_replica(const snapshot& records, const spec_record& replica, const job_record& job,
                                     const nlohmann::json& source, bool keeps_macs) {
  auto state = standby_state(records, job, key_of_replica(replica));
  if (!state)
    return fail(fault::already_exists, "An instance of that name exists here, and is not a replica of this job");
  auto config = config_in(replica);
  auto advice = std::string{". Delete the replica, or rename it and unset its key "} + replica_job_key;
  bool is_same = has_replica_origin(replica, *state, source_instance_origin(source), source, state->updated_at) ||
                 state->origin == to_rfc3339(source_created_at(source));
  if (!is_same || (keeps_macs && state->origin.empty() && has_other_macs(config, source)))
    return fail(fault::already_exists, "The replica has the data of another instance of that name" + advice);
  if (has_run_since(records, replica, state->updated_at))
    return fail(fault::wrong_state, "The replica was started here, and may have data of its own" + advice);
  if (!is_true(get(config, start_protection)))
    return fail(fault::wrong_state,
                "The replica is no longer protected. To overwrite it, set security.protection.start=true");
  return check_not_restored(config, source);
}

outcome<void> check_volume_replica(const snapshot& records, const volume_record& replica, const job_record& job,
                                   const nlohmann::json& source, const std::string& pool) {
  auto where = place_of(replica);
  auto title = "The volume \"" + where.name + "\" ";
  auto state = standby_state(records, job, {table::custom_volumes, where.key()});
  if (!state) return fail(fault::already_exists, title + "exists here, and is not a replica of this job");
  int64_t updated_at = 0;
  for (auto& user : instances_with_volume(records, where)) {
    auto of_user = standby_state(records, job, key_of_replica(user)).value_or(replica_state{}).updated_at;
    updated_at = std::max(updated_at, of_user);
    if (content_of(replica) != "iso" && has_run_since(records, user, of_user) &&
        user.read([&](auto s) { return can_write_volume(records, s, where); }))
      return fail(fault::wrong_state, title + "may have data of the instance " + user.read([](auto s) {
        return text(s.getName());
      }) + ", which was started here. Rename the volume to keep it, or detach it to overwrite it");
  }
  if (has_replica_origin(replica, *state, source_volume_origin(source, pool), source, updated_at))
    return check_not_restored(config_in(replica), source);
  return fail(fault::already_exists, title + "here has the data of another volume of that name. Rename one of them");
}

bool is_same_instance(const spec_record& here, const nlohmann::json& source) {
  auto config = config_in(here);
  auto origin = source_instance_origin(source), uuid = config["volatile.uuid"];
  return config[replica_origin_key] == origin || uuid == origin || (!uuid.empty() && uuid == origin_shown_by(source));
}

bool is_same_volume(const volume_record& here, const nlohmann::json& source, const std::string& pool) {
  return config_in(here)[replica_origin_key] == source_volume_origin(source, pool) ||
         origin_shown_by(source) == to_rfc3339(here.read([](auto v) { return v.getCreatedAt(); }));
}

} // namespace troupe
