#pragma once

#include "backends/instance/instance_driver.hpp"

#include <chrono>

namespace troupe {

/// The keys of an expanded config that the probes depend on, with the defaults of an application's image.
config_map probe_settings_of(const config_map& config);
bool has_probe(const config_map& settings);
/// Whether both probe the same things, whatever their intervals and limits.
bool have_same_probes(const config_map& one, const config_map& other);
/// The value of a numeric key such as health.interval, or its default.
unsigned probe_setting(const config_map& settings, const std::string& key);
/// How long after its boot a failed probe does not count.
std::chrono::seconds start_period_of(const config_map& settings);

/// Runs each probe once. The error names the key of the first one that has failed. Blocks.
outcome<void> run_health_probes(instance_driver& driver, const live_instance& guest, const config_map& settings);

} // namespace troupe
