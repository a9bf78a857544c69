#pragma once

#include "cli/resources/resource.hpp"

namespace troupe {

/// The storage volume that POOL and NAME name: "data", "container/c1", or a snapshot "data/snap0".
outcome<resource> find_named_volume(const invocation& call);

} // namespace troupe
