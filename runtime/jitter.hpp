#pragma once

#include <chrono>

namespace troupe {

/// For `./dev test --jitter`: if TROUPE_JITTER is in the environment, one call in `one_in` blocks for a random time of
/// up to `longest`. That gives the orders of events that otherwise only a loaded machine has. Any thread.
void jitter(unsigned one_in, std::chrono::microseconds longest);

} // namespace troupe
