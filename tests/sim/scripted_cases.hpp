#pragma once

namespace troupe::sim {

/// Sequences of requests and faults that random seeds meet too rarely. Needs a fiber, and a cloud of three members.
void run_scripted_cases();

} // namespace troupe::sim
