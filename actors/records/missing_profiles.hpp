#pragma once

#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"

namespace troupe {

// Early releases could leave an instance that names a missing profile or project. No commit can add such an instance
// any more. Once the database is known to have none, a new profile has no users, and no instance is read for it.

/// Of table::counters; present when that is known.
inline constexpr const char* no_missing_profiles_key = "no instance names a missing profile";

inline bool profiles_may_be_missing(const snapshot& records) {
  return !records.get(table::counters, no_missing_profiles_key);
}

/// Reads all instances unless the answer is stored. If no profile is missing, `commit` stores that.
inline bool find_missing_profiles(batch& commit, const snapshot& records) {
  if (!profiles_may_be_missing(records)) return false;
  bool missing = false;
  records.scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto home = home_of(records, view(spec.getProject()), feature::profiles);
      missing = !records.get(table::projects, view(spec.getProject()));
      for (auto name : spec.getProfiles())
        missing = missing || !records.get(table::profiles, in_project(home, view(name)));
    });
    return !missing;
  });
  if (!missing) commit.writes.push_back({table::counters, no_missing_profiles_key, "true"});
  return missing;
}

} // namespace troupe
