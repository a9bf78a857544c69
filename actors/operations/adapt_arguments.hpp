#pragma once

#include "actors/records/records.hpp"

namespace troupe {

/// The wanted config and devices of a running instance, as arguments of the step `instance.adapt`.
config_map to_arguments(const expansion& live);
expansion from_arguments(const config_map& args);

} // namespace troupe
