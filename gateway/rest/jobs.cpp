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

template <class Request>
void reply_with_stored(const rest_request& from, const Request& request) {
  auto listed = [from](const outcome<typename Request::reply_type>& items) {
    if (!items) return reply_error(from, items.error());
    json_list list;
    for (const auto& item : *items) list.next() += to_json(item);
    reply_sync(from, std::move(list).take());
  };
  ask<typename Request::reply_type>(from, role::backups, listed, request);
}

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

void get_stored_backups(const rest_request& from) { reply_with_stored(from, list_stored_backups{about_job(from)}); }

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

void put_stored_backup(const rest_request& from) {
  auto body = body_of<schema::StoredBackupPut>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::backups,
            use_stored_backup{about_job(from), from.parameter(1), std::nullopt,
                              body->read([](auto put) { return put.getPinned(); })});
}

void get_stored_entries(const rest_request& from) {
  reply_with_stored(from,
                    list_stored_files{about_job(from), from.parameter(1), std::string{from.http->parameter("path")}});
}

void post_replica_report(const rest_request& from) {
  auto body = body_of<schema::ReplicaReport>(from);
  if (!body) return reply_error(from, body.error());
  auto stored = [from](const outcome<void>& done) { done ? reply_sync(from, "{}") : reply_error(from, done.error()); };
  ask<void>(from, role::backups, stored, report_replicas{*body});
}

} // namespace troupe
