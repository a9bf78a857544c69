#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

void get_trash(const rest_request& from);
void get_trash_entry(const rest_request& from);
void delete_trash_entry(const rest_request& from);
void post_trash_restore(const rest_request& from);

} // namespace troupe
