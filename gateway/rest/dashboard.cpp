#include "gateway/rest/dashboard.hpp"

#include "actors/jobs/backup_status.hpp"
#include "actors/usage/usage.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/overview.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

void reply_with_usage(const rest_request& from, read_usage request) {
  request.range = from.http->parameter("range");
  auto reply = [from](const outcome<read_usage::reply_type>& found) {
    found ? reply_sync(from, to_json(*found)) : reply_error(from, found.error());
  };
  ask<read_usage::reply_type>(from, role::usage, reply, std::move(request));
}

} // namespace

void get_overview(const rest_request& from) {
  reply_from_blocking_thread(
      from, [from]() -> outcome<std::string> { return to_json(overview_for(from.with(), from.head->who)); });
}

void get_backup_status(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto project = is_true(from.http->parameter("all-projects")) ? "" : from.project;
    json_list list;
    const std::string report_id{from.http->parameter("replica-report")};
    if (!report_id.empty() && !is_uuid(report_id)) return fail(fault::invalid, "The replica report's ID is no UUID");
    auto statuses = backup_statuses(from.with().db.read(), from.head->who, project,
                                    is_true(from.http->parameter("volumes")), report_id);
    for (const auto& one : statuses) list.next() += to_json(one);
    return std::move(list).take();
  });
}

void get_host_usage(const rest_request& from) {
  reply_with_usage(from, {.pool = std::string{from.http->parameter("pool")}});
}

void get_instance_usage(const rest_request& from) {
  reply_with_usage(from, {.instance = in_project(from.head->project, from.parameter(0))});
}

} // namespace troupe
