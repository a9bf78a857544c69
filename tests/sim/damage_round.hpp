#pragma once

#include <cstdint>
#include <string>

namespace troupe::sim {

/// Runs one command on a cloud with one damage; consecutive seeds cover all pairs. The command must succeed, or name
/// one that does. Returns the pair and its result. Needs a fiber.
std::string run_damage_round(uint64_t seed);

} // namespace troupe::sim
