#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

/// Whether the plan has to wait for an earlier operation on its resource that could be neither completed nor undone.
/// Usually it has to. A stop never does, because a guest can keep a change from being undone until it is gone. And a
/// device of a running instance that could not be restored blocks only further changes of that device.
bool is_blocked_by(const saga& plan, const operation_record& unfinished);

} // namespace troupe
