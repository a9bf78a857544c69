#pragma once

#include "tests/sim/workload.hpp"

namespace troupe::sim {

/// Waits until the cluster is at rest after the last fault, and fails the run unless its state agrees with what the
/// operators were told. Needs a fiber. The invariants of running guests are in guests.hpp.
void check_final_state(const request_log& requests);

/// The pool has the volumes of the records, with what their guests wrote, and no others.
void check_volumes(const host& at, const std::string& pool);

} // namespace troupe::sim
