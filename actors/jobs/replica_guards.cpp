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

/// 0: it is not a replica.
int64_t replica_updated_at(const spec_record& instance) {
  auto config = config_in(instance);
  return config.contains(replica_job_key) ? from_rfc3339(get(config, replica_time_key)).value_or(0) : 0;
}

bool has_run_since_update(const snapshot& records, const spec_record& instance) {
  auto status = instance.read([&](auto s) { return shown_status_of(records, s); });
  return status.read([&](auto s) { return s.getMonitor() > 0 || s.getLastUsedAt() > replica_updated_at(instance); });
}

bool can_write_volume(const snapshot& records, schema::InstanceSpec::Reader instance, const volume_place& where) {
  return std::ranges::any_of(expand(records, instance).devices, [&](auto& entry) {
    return is_disk_of(records, view(instance.getProject()), entry.second, where) &&
           !is_true(get(entry.second, "readonly"));
  });
}

// If the replica has no origin yet, its source must be older than its data.
template <class Schema>
bool has_replica_origin(const message<Schema>& replica, const std::string& origin, const nlohmann::json& source,
                        int64_t updated_at) {
  if (auto config = config_in(replica); config.contains(replica_origin_key))
    return config[replica_origin_key] == origin;
  return source_created_at(source) <= std::max(updated_at, replica.read([](auto r) { return r.getCreatedAt(); }));
}

// This finds an older instance that was renamed to the name of a replica without an origin.
bool has_other_macs(const config_map& replica, const nlohmann::json& source) {
  return std::ranges::any_of(source.value("config", config_map{}), [&](auto& entry) {
    return entry.first.ends_with(".hwaddr") && get(replica, entry.first, entry.second) != entry.second;
  });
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

bool is_replica_of_job(schema::InstanceSpec::Reader instance, const std::string& job) {
  auto config = to_map(instance.getConfig());
  auto created_at = to_rfc3339(instance.getCreatedAt());
  return get(config, replica_job_key) == job && get(config, replica_creation_key, created_at) == created_at;
}

outcome<void> check_instance_replica(const snapshot& records, const spec_record& replica, const std::string& job,
                                     const nlohmann::json& source, bool keeps_macs) {
  if (!replica.read([&](auto s) { return is_replica_of_job(s, job); }))
    return fail(fault::already_exists, "An instance of that name exists here, and is not a replica of this job");
  auto config = config_in(replica);
  auto advice = std::string{". Delete the replica, or rename it and unset its key "} + replica_job_key;
  bool is_same = has_replica_origin(replica, source_instance_origin(source), source, replica_updated_at(replica)) ||
                 get(config, replica_origin_key) == to_rfc3339(source_created_at(source));
  if (!is_same || (keeps_macs && !config.contains(replica_origin_key) && has_other_macs(config, source)))
    return fail(fault::already_exists, "The replica has the data of another instance of that name" + advice);
  if (has_run_since_update(records, replica))
    return fail(fault::wrong_state, "The replica was started here, and may have data of its own" + advice);
  if (!is_true(get(config, start_protection)))
    return fail(fault::wrong_state,
                "The replica is no longer protected. To overwrite it, set security.protection.start=true");
  return {};
}

outcome<void> check_volume_replica(const snapshot& records, const volume_record& replica, const std::string& job,
                                   const nlohmann::json& source, const std::string& pool) {
  auto where = place_of(replica);
  auto title = "The volume \"" + where.name + "\" ";
  if (get(config_in(replica), replica_job_key) != job)
    return fail(fault::already_exists, title + "exists here, and is not a replica of this job");
  int64_t updated_at = 0;
  for (auto& user : instances_with_volume(records, where)) {
    updated_at = std::max(updated_at, replica_updated_at(user));
    if (content_of(replica) != "iso" && has_run_since_update(records, user) &&
        user.read([&](auto s) { return can_write_volume(records, s, where); }))
      return fail(fault::wrong_state, title + "may have data of the instance " + user.read([](auto s) {
        return text(s.getName());
      }) + ", which was started here. Rename the volume to keep it, or detach it to overwrite it");
  }
  if (has_replica_origin(replica, source_volume_origin(source, pool), source, updated_at)) return {};
  return fail(fault::already_exists, title + "here has the data of another volume of that name. Rename one of them");
}

} // namespace troupe
