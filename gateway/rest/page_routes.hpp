#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

// Handlers of what web pages need beside the nouns.

// figures.cpp: a websocket that pushes states and metrics
void figures_websocket(const rest_request&);
// image_catalog.cpp: what another server has to launch from
void get_image_catalog(const rest_request&);
// absent_things.cpp: what LXD has and we have not: there are none, and none can be made
void get_absent_things(const rest_request&);
void refuse_placement_group(const rest_request&);

} // namespace troupe
