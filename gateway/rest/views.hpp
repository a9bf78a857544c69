#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

/// POST /1.0/instances/NAME?view=NAME&view-action=open or close (gateway/migration/source_views.hpp). The caller has
/// checked that the client may read the instance.
void change_source_view(const rest_request& from);

} // namespace troupe
