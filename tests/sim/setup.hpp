#pragma once

#include <cstdint>

namespace troupe::sim {

inline constexpr const char *local_pool = "local", *shared_pool = "shared";

/// Starts that many hosts, and makes them a cluster with those two pools and automatic failover. Needs a fiber.
void form_cluster(uint32_t size);

} // namespace troupe::sim
