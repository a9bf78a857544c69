#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

inline constexpr int64_t force_patience = 10; // seconds that killed processes have before more is done

/// The step "instance.halt". It is answered when the instance is down.
void halt(const instance_ptr& me, const step_act& step, step_promise promise);

} // namespace troupe
