#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

void post_bearer_identities(const rest_request& from);
void post_bearer_token(const rest_request& from);
void delete_bearer_token(const rest_request& from);

} // namespace troupe
