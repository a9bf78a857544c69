#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// Fills in the consequences, and binds each deletion to its share of them.
void add_effects(const services& with, change_set& changes);

/// fault::precondition if the deletion would now take other snapshots or backups along than was planned.
outcome<void> check_same_effects(const snapshot& records, const planned_change& deletion);

/// The digest that binds the deletion of an instance or volume to the snapshots and backups that it has now, or "".
std::string digest_of_deletion(const snapshot& records, const planned_change& one);

} // namespace troupe
