#pragma once

#include "actors/instances/plans/instance_plans.hpp"

namespace troupe {

/// Whether the caller's permissions and the project's rules and limits would allow a rebuild with an image of these
/// properties. The instance may still be running. Nothing is reserved, so the rebuild can be refused nevertheless.
outcome<void> check_rebuild(const snapshot& records, const std::shared_ptr<const header>& head, const spec_record& spec,
                            const config_map& properties);

} // namespace troupe
