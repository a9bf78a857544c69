#pragma once

#include <string>

namespace troupe::sim {

/// Fills a cluster at random, and compares the forecast of a loss with the failover that follows. Returns the outcomes.
/// Needs a fiber.
std::string run_loss_round();

} // namespace troupe::sim
