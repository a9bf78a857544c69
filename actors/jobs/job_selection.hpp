#pragma once

#include "actors/records/instance_records.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/volume_records.hpp"

#include <set>

namespace troupe {

/// Whether the name matches a comma-separated list of shell patterns. One that starts with "!" excludes. A list that
/// only excludes, or is empty, matches all other names.
bool matches_names(std::string_view patterns, const std::string& name);

/// Whether the job's keys `projects`, `instances` and `match` select an instance with that expanded config.
bool selects_instance(const config_map& job, const std::string& project, const std::string& name,
                      const config_map& config);

/// `not_found` if the job's key lists a name without wildcards that is not among `existing`.
outcome<void> check_listed_names(const config_map& job, const char* key, const std::set<std::string>& existing);

struct backup_selection {
  std::vector<std::string> instances, volumes; // the keys of their records
  /// An error if the job selects nothing on any member, or lists a name that does not exist.
  outcome<void> completeness;
  std::set<record_key> everywhere;                    // on all members
  std::map<std::string, std::set<std::string>> users; // by volume: all instances that have it

  std::vector<record_key> all() const;
};
/// What a backup job stores on this server or member.
backup_selection select_for_backup(const snapshot& records, const job_record& job);

/// The copies of a drill are in a project with this prefix.
inline constexpr const char* drill_prefix = "drill-";
inline bool is_in_drill(std::string_view project, const config_map& config) {
  return project.starts_with(drill_prefix) && config.contains(verification_key);
}
/// An instance of a drill, or one that a verification has restored in the project default.
inline constexpr const char* verification_prefix = "verify-";
bool is_verification(schema::InstanceSpec::Reader instance);

} // namespace troupe
