#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

// The steps of the saga of a change_set. They block.

outcome<step_result> do_apply_step(services& with, local_api& api, const step_act& act);
outcome<void> undo_apply_step(services& with, local_api& api, const step_undo& undo);

} // namespace troupe
