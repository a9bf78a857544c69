#pragma once

#include "actors/jobs/replica_records.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/volume_records.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

// Decides whether a replication job may overwrite an instance or volume. `source` is as the source server shows it.

/// What distinguishes the source from its namesakes.
std::string source_instance_origin(const nlohmann::json& source);
std::string source_volume_origin(const nlohmann::json& source, const std::string& pool);

bool has_run_since(const snapshot& records, const spec_record& instance, int64_t time);

/// Succeeds if it is the job's replica of that source, is still protected, and has not run since its last update.
/// `keeps_macs`: the job gives replicas the MAC addresses of their sources.
outcome<void> check_instance_replica(const snapshot& records, const spec_record& replica, const job_record& job,
                                     const nlohmann::json& source, bool keeps_macs);
/// Succeeds if it is the job's replica of that source in `pool`, and no instance that can write to it has run.
outcome<void> check_volume_replica(const snapshot& records, const volume_record& replica, const job_record& job,
                                   const nlohmann::json& source, const std::string& pool);

/// Whether one of the two has come from the other by a replication, so that a failback may replace the one here.
bool is_same_instance(const spec_record& here, const nlohmann::json& source);
bool is_same_volume(const volume_record& here, const nlohmann::json& source, const std::string& pool);

} // namespace troupe
