#pragma once

#include "messages/error.hpp"

namespace troupe {

/// Replaces the armed fault points by a list of POINT=EFFECT, as in TROUPE_FAULTS.
outcome<void> arm_fault_points(std::string_view list);

} // namespace troupe
