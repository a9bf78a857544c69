#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// Validates each change on the records that the earlier ones would leave, which the dry run of a single request cannot
/// do. Adds a note for each one of which only the run can tell.
outcome<void> check_in_sequence(const api_session& session, change_set& changes);

} // namespace troupe
