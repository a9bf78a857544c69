#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

// Changes of one resource that can be repeated. They succeed if the resource no longer exists, and they block.

/// `action`: start, stop, freeze or unfreeze.
local_request power_request(const resource_ref& instance, const std::string& action, bool force = false);
/// Gives the instance the state that it had before that change.
outcome<void> restore_power_state(const api_session& session, const planned_change& change);

outcome<void> update_fields(const api_session& session, const resource_ref& of, const field_changes& changes);
/// The change's resource, under its new name if that is a rename.
resource_ref subject_after(const planned_change& change);
outcome<void> rename_back(const api_session& session, const planned_change& change);

/// Stops an instance first, and deletes the cached images of a project. `is_unprotected` overrides
/// security.protection.delete.
outcome<void> delete_resource(const api_session& session, const planned_change& change, bool is_unprotected = false);
local_request restore_request_of(const planned_change& change);

/// Repeats `attempt` for a minute while a cluster member or the quorum is missing, as after a restart.
outcome<void> while_unavailable(const std::function<outcome<void>()>& attempt);

} // namespace troupe
