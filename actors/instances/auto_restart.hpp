#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

/// Applies boot.autorestart to an instance that has ended by itself, and whose status has the cause.
void restart_if_wanted(const instance_ptr& me);

} // namespace troupe
