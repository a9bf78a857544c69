#include "gateway/rest/jobs.hpp"

#include "actors/jobs/job_status.hpp"
#include "actors/jobs/jobs.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {
namespace {

std::string job_type_of(const rest_request& from) {
  return from.http->segments[1] == "backup-jobs" ? "backup_job" : "replication_job";
}

job_request_head about_job(const rest_request& from) { return {from.head, from.parameter(0)}; }

} // namespace

void get_job_state(const rest_request& from) {
  auto records = from.with().db.read();
  auto job = find_job(records, job_type_of(from), from.parameter(0));
  job ? reply_sync(from, job_states_json(records, *job)) : reply_error(from, job.error());
}

void post_job_state(const rest_request& from) {
  auto body = body_of<schema::JobStatePost>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::backups, start_job_action{about_job(from), job_type_of(from), *body});
}

void get_stored_backups(const rest_request& from) {
  auto listed = [from](const outcome<list_stored_backups::reply_type>& backups) {
    if (!backups) return reply_error(from, backups.error());
    json_list list;
    for (auto& backup : *backups) list.next() += to_json(backup);
    reply_sync(from, std::move(list).take());
  };
  ask<list_stored_backups::reply_type>(from, role::backups, listed, list_stored_backups{about_job(from)});
}

void delete_stored_backup(const rest_request& from) {
  ask_async(from, role::backups, use_stored_backup{about_job(from), from.parameter(1), std::nullopt});
}

void post_stored_backup(const rest_request& from) {
  auto body = body_of<schema::StoredBackupPost>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::backups, use_stored_backup{about_job(from), from.parameter(1), *body});
}

void get_stored_file(const rest_request& from) {
  auto opened = [from](const outcome<stored_file>& file) {
    if (!file) return reply_error(from, file.error());
    http_response out;
    out.headers.emplace_back("Content-Type", file->is_directory ? "application/x-tar" : "application/octet-stream");
    out.body.emplace_back(pipe_stream{std::move(*file->content)});
    from.answer.send(std::move(out));
  };
  ask<stored_file>(from, role::backups, opened,
                   read_stored_file{about_job(from), from.parameter(1), std::string{from.http->parameter("path")}});
}

} // namespace troupe
