#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// The instances that keep running, and get some of the changes only at their next start: by their own config, or by
/// their profiles. Those that `who` may not view are left out.
std::vector<needed_restart> needed_restarts(const snapshot& records, const principal& who, const change_set& changes);

/// Whether this change of an instance or profile may take effect only at the next start.
bool may_need_restart(const field_change& one);

} // namespace troupe
