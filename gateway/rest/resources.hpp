#pragma once

#include "gateway/rest/routes.hpp"

namespace troupe {

/// The standard routes of all resource kinds: list, create, get, replace, patch, rename and delete.
std::vector<route> resource_routes();

} // namespace troupe
