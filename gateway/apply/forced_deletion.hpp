#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// The deletion of an instance, which is stopped for it, or of a project with all that it holds. A project's instances
/// and volumes go to the trash. Nothing is deleted if the caller may not delete all, or if anything is protected.
outcome<change_set> plan_forced_deletion(const api_session& session, const record_key& of, bool to_trash,
                                         bool with_clients);

} // namespace troupe
