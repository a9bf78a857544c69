#pragma once

#include "actors/instances/instance_steps.hpp"

#include <chrono>

// How long a guest has to shut down. `config` is the instance's expanded config.

namespace troupe {

/// oci.stop_timeout for an application, and boot.host_shutdown_timeout for others. nullopt: there is no limit.
std::optional<std::chrono::nanoseconds> grace_period(const config_map& config);

/// The timeout of a stop for the host's shutdown. boot.host_shutdown_timeout then applies to applications too. A
/// restricted project cannot set that key, and its oci.stop_timeout must not hold the shutdown up either.
int64_t shutdown_timeout_s(const config_map& config, bool is_restricted);
/// `key`: PROJECT/NAME.
bool is_in_restricted_project(const snapshot& records, const std::string& key);

struct stop_deadline {
  std::optional<std::chrono::nanoseconds> after; // nullopt: the stop waits for ever
  bool kills = false;                            // otherwise the stop fails then
};
/// For a stop that is not forced.
stop_deadline deadline_of(const stop_options& options, const config_map& config);

} // namespace troupe
