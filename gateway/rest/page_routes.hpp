#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

// Handlers of what web pages need beside the nouns.

// figures.cpp: a websocket that pushes states and metrics
void figures_websocket(const rest_request&);
// image_catalog.cpp: what another server has to launch from
void get_image_catalog(const rest_request&);

} // namespace troupe
