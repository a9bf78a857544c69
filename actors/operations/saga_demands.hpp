#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

/// Checks the demands of the saga's request. The result checks its ID and version again at the commit.
outcome<std::shared_ptr<const saga>> bind_to_demands(const snapshot& records, const std::shared_ptr<const saga>& plan);

/// The same for jobs. A caller that can plan its job clears the dry run flag and the digest first.
outcome<void> check_live_demands(const snapshot& records, const header& head);

/// Whether the saga's commit would be accepted now, by the checks that it has to pass then.
void validate_commit(caf::event_based_actor* self, const services& with, const saga& plan,
                     const std::function<void(const outcome<void>&)>& then);

} // namespace troupe
