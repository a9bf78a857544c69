#pragma once

#include "actors/records/records.hpp"

#include <set>

namespace troupe {

/// The wanted config and devices of a running instance, as arguments of the step `instance.adapt`.
config_map to_arguments(const expansion& live);
expansion from_arguments(const config_map& args);

/// Adds the names of the devices that the step changes.
void add_changed_devices(config_map& args, const device_map& before, const device_map& after);
/// nullopt: an older release has planned the step, so it may have changed any.
std::optional<std::set<std::string>> changed_devices(const config_map& args);

} // namespace troupe
