#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

// Changes of one resource that can be repeated. They succeed if the resource no longer exists, and they block.

/// `action`: start, stop, freeze or unfreeze.
local_request power_request(const resource_ref& instance, const std::string& action, bool force = false);
/// A stop that leaves the instance its whole grace period. `live` is what a GET shows.
local_request clean_stop_request(const resource_ref& instance, const nlohmann::json& live);
/// Gives the instance the state that it had before that change.
outcome<void> restore_power_state(const api_session& session, const planned_change& change);

outcome<void> update_fields(const api_session& session, const resource_ref& of, const field_changes& changes);
/// The change's resource, under its new name if that is a rename.
resource_ref subject_after(const planned_change& change);
outcome<void> rename_back(const api_session& session, const planned_change& change);

struct deletion_options {
  bool is_unprotected = false; // overrides security.protection.delete
  bool is_forced = false;      // kills a running instance, instead of shutting it down
};
/// Stops an instance first, and deletes the cached images of a project.
outcome<void> delete_resource(const api_session& session, const planned_change& change, deletion_options options = {});
local_request restore_request_of(const planned_change& change);

/// Repeats `attempt` for a minute while a cluster member or the quorum is missing, as after a restart.
outcome<void> while_unavailable(const std::function<outcome<void>()>& attempt);

} // namespace troupe
