#pragma once

#include "actors/instances/instance.hpp"
#include "gateway/rest/request.hpp"

#include <functional>

namespace troupe {

/// Where the files of the request's instance or volume are right now, then `work` on a blocking thread; else the error
/// is the answer.
void with_root(const rest_request& from, file_access access, std::function<void(const located_root& root)> work);

} // namespace troupe
