#pragma once

#include "gateway/rest/routes.hpp"

namespace troupe {

void get_ids(const rest_request& from);
void get_id(const rest_request& from);

bool can_use_trash(const route& row);
/// Whether it has a demand or asks for the trash. A cluster member of an older release would ignore those.
bool has_binding(const http_request& request);
/// Puts them into the request's header, and checks what can be checked before its handler.
outcome<void> read_binding(rest_request& request, const route& row);

/// For a GET. They are read before the body, so that they are never newer than it.
void add_id_headers(const rest_request& request);

} // namespace troupe
