#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

// `depends_on` of a document's instances.

/// Removes the field from an entry. It is a list of names, or a map of names to conditions.
outcome<config_map> take_dependencies(nlohmann::json& entry);

/// Puts each start after those that it depends on. Refuses a cycle, and a dependency that is not listed or is to stop.
outcome<void> order_starts(const change_set& all, std::vector<planned_change>& starts);

/// Waits until the dependencies meet their conditions. Fails if one no longer can, or if the apply is cancelled.
outcome<void> await_dependencies(const api_session& session, const declared_resource& instance);

/// Whether an instance, as a GET shows it, has the `state` of a document.
bool has_declared_state(const nlohmann::json& instance, const nlohmann::json& state);

} // namespace troupe
