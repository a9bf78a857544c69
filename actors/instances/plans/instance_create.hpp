#pragma once

#include "actors/instances/instances.hpp"

namespace troupe {

/// Plans a creation that will not run, on records that may show changes that are only planned.
outcome<std::shared_ptr<saga>> preview_create(const services& with, const snapshot& records,
                                              const envelope<schema::CreateInstance>& request);

} // namespace troupe
