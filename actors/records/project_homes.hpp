#pragma once

#include "messages/config_map.hpp"
#include "persist/store.hpp"

#include <string>
#include <string_view>

namespace troupe {

/// What a project can have for itself. `networks`: of type ovn; all others are the server's, and in project default.
enum class feature : uint8_t { images, profiles, networks, volumes, zones, buckets, always };
/// By its config key, such as "features.images". "always" is for what no project inherits.
feature feature_named(std::string_view key);

/// The config key with the name of the host's user whose project it is.
inline constexpr const char* project_owner_key = "user.troupe.owner";

/// A project as one snapshot has it.
struct project_facts {
  std::string name;
  config_map config; // its rules and limits; empty if there is no such project

  /// The project whose images, profiles, networks or custom volumes this one uses: its own, or default's.
  std::string home_of(feature what) const;
};
project_facts find_project(const snapshot& from, std::string_view project);

// The same for who wants to know one thing only.
config_map project_config(const snapshot& from, std::string_view project);
std::string home_of(const snapshot& from, std::string_view project, feature what);

} // namespace troupe
