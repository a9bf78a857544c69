#pragma once

#include "actors/records/instance_records.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/volume_records.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

// Decides whether a replication job may overwrite an instance or volume. `source` is as the source server shows it.

inline constexpr const char* replica_time_key = "user.troupe.replica.updated_at";
/// The origin of its data. Replicas of release 1.0.39 and earlier get this key and the next in their next run.
inline constexpr const char* replica_origin_key = "user.troupe.replica.origin";
/// The replica's own time of creation, which does not fit a copy of it.
inline constexpr const char* replica_creation_key = "user.troupe.replica.created_at";
inline constexpr const char* start_protection = "security.protection.start";

/// What distinguishes the source from its namesakes.
std::string source_instance_origin(const nlohmann::json& source);
std::string source_volume_origin(const nlohmann::json& source, const std::string& pool);

bool is_replica_of_job(schema::InstanceSpec::Reader instance, const std::string& job);

/// Succeeds if it is the job's replica of that source, is still protected, and has not run since its last update.
/// `keeps_macs`: the job gives replicas the MAC addresses of their sources.
outcome<void> check_instance_replica(const snapshot& records, const spec_record& replica, const std::string& job,
                                     const nlohmann::json& source, bool keeps_macs);
/// Succeeds if it is the job's replica of that source in `pool`, and no instance that can write to it has run.
outcome<void> check_volume_replica(const snapshot& records, const volume_record& replica, const std::string& job,
                                   const nlohmann::json& source, const std::string& pool);

} // namespace troupe
