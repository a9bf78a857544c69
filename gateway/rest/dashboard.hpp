#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

void get_overview(const rest_request& from);
void get_backup_status(const rest_request& from);
void get_host_usage(const rest_request& from);
void get_instance_usage(const rest_request& from);

} // namespace troupe
