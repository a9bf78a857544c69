#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

// The routes of backup jobs and replication jobs, beside the standard ones.

void get_job_state(const rest_request&);
void post_job_state(const rest_request&);
void get_stored_backups(const rest_request&);
void delete_stored_backup(const rest_request&);
void post_stored_backup(const rest_request&);
void get_stored_file(const rest_request&);

void put_stored_backup(const rest_request& from);
void get_stored_entries(const rest_request& from);
void post_replica_report(const rest_request& from);

} // namespace troupe
