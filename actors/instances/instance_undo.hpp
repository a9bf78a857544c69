#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

/// Undoes a step of the instance actor, whether it succeeded, failed half way or was refused.
undo_promise take_back(const instance_ptr& me, const step_undo& undo);

/// Ends the processes of a boot that a crash or a failed commit left. Processes that `recorded` names belong to another
/// boot, and stay. True: nothing runs any more. Blocking.
outcome<bool> end_what_is_not_recorded(instance_driver& driver, const std::string& key, const status_record& recorded);

inline bool holds_still(const saga_step& step) { return get(step.args, "still") == "true"; }

inline bool is_asked_to_stop(const instance_data& me) {
  return me.now == instance_state::STOPPING && me.halting.pending() && !me.halt_forced;
}

} // namespace troupe
