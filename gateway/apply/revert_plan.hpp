#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// The reverse of the change that an event of this member's log announces. `event` is its cursor or its number. Unless
/// `force` is set, the plan is refused if a value has changed again since.
outcome<change_set> plan_revert(const api_session& session, const std::string& event, bool force);

/// The same for the last apply of that document that has changed something.
outcome<change_set> plan_document_revert(const api_session& session, const std::string& name, bool force);

} // namespace troupe
