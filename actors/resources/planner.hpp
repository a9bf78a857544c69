#pragma once

#include "actors/resources/resources.hpp"

namespace troupe {

/// The same as without `records`, which may show changes that are only planned.
outcome<std::shared_ptr<saga>> plan_resource(const services& with, const snapshot& records,
                                             const change_resource& request);

} // namespace troupe
