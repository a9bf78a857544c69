#include "actors/records/project_homes.hpp"

#include "messages/message.hpp"
#include "messages/profile.capnp.h"

#include <algorithm>
#include <array>

namespace troupe {
namespace {

constexpr std::array<std::string_view, 7> feature_keys = {"features.images",
                                                          "features.profiles",
                                                          "features.networks",
                                                          "features.storage.volumes",
                                                          "features.networks.zones",
                                                          "features.storage.buckets",
                                                          "always"};

} // namespace

feature feature_named(std::string_view key) {
  return static_cast<feature>(std::ranges::find(feature_keys, key) - feature_keys.begin());
}

std::string project_facts::home_of(feature what) const {
  bool own =
      name == "default" || what == feature::always || is_true(get(config, feature_keys[static_cast<size_t>(what)]));
  return own ? name : "default";
}

project_facts find_project(const snapshot& from, std::string_view project) {
  return {std::string{project}, project_config(from, project)};
}

config_map project_config(const snapshot& from, std::string_view project) {
  auto bytes = from.get(table::projects, project);
  if (!bytes) return {};
  return message<schema::ProjectSpec>::from_bytes(*bytes).read([](auto p) { return to_map(p.getConfig()); });
}

std::string home_of(const snapshot& from, std::string_view project, feature what) {
  return project == "default" ? std::string{project} : find_project(from, project).home_of(what);
}

} // namespace troupe
