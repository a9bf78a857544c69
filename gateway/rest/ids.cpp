#include "gateway/rest/ids.hpp"

#include "gateway/http/id_headers.hpp"
#include "gateway/views/id_view.hpp"
#include "gateway/views/json_lists.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

std::string resource_path(const rest_request& request) {
  auto parts = request.http->segments;
  if (parts.size() > 1 && (parts[1] == "containers" || parts[1] == "virtual-machines")) parts[1] = "instances";
  return '/' + joined(parts, "/");
}

bool has_header(const http_request& request, std::string_view name) {
  return std::ranges::any_of(request.headers, [&](const auto& one) { return lower(one.first) == lower(name); });
}

// An empty value is usually an unset variable, and must not lift the guard.
outcome<request_demands> demands_in(const http_request& request) {
  for (const auto* name : {if_id_header, if_version_header, if_plan_header})
    if (has_header(request, name) && request.header(name).empty())
      return fail(fault::invalid, std::string{name} + " is empty");
  auto version = parse_number<uint64_t>(request.header(if_version_header)).value_or(0);
  if (version == 0 && has_header(request, if_version_header))
    return fail(fault::invalid, std::string{if_version_header} + " must be a number above 0");
  return request_demands{std::string{request.header(if_id_header)}, version, lower(request.header(if_plan_header))};
}

} // namespace

void get_ids(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    TRY(check_has_ids(records, "An ID"));
    json_list list;
    for (const auto& one :
         shown_ids(records, from.head->who, is_true(from.http->parameter("all-projects")) ? "" : from.project))
      list.next() += to_json(one);
    return std::move(list).take();
  });
}

void get_id(const rest_request& from) {
  auto found = locate_id(from.with().db.read(), from.head->who, from.parameter(0));
  found ? reply_sync(from, to_json(*found)) : reply_error(from, found.error());
}

bool can_use_trash(const route& row) {
  return row.method != "GET" && (row.pattern.ends_with("/instances/{name}") || row.pattern.ends_with("{volume}") ||
                                 row.pattern.ends_with("/rebuild"));
}

bool has_binding(const http_request& request) {
  return request.query.contains("trash") || has_header(request, if_id_header) ||
         has_header(request, if_version_header) || has_header(request, if_plan_header);
}

outcome<void> read_binding(rest_request& request, const route& row) {
  if (!has_binding(*request.http)) return {};
  if (request.head->who.level <= trust::metrics) return fail(fault::forbidden, "not authorized");
  auto head = std::make_shared<header>(*request.head);
  head->demands =
      TRY(demands_on_path(request.with().db, request.project, resource_path(request), TRY(demands_in(*request.http))));
  head->to_trash = request.http->query.contains("trash");
  if (head->to_trash && !is_true(request.http->parameter("trash")))
    return fail(fault::invalid, "trash must be true, or be left out");
  if (head->to_trash && !can_use_trash(row))
    return fail(fault::unsupported, "Only instances and custom volumes can go to the trash");
  bool is_planned = row.method != "GET" && row.change == starts::operation;
  if (!head->demands.plan.empty() && !is_planned && row.pattern != "/1.0/cloud")
    return fail(fault::unsupported, "This request cannot be planned");
  request.head = head;
  // The first request with this key may have changed the version. Otherwise the operation checks.
  if (is_planned && !request.http->header("Idempotency-Key").empty()) return {};
  return check_demands(request.with().db.read(), head->demands);
}

void add_id_headers(const rest_request& request) {
  if (request.head->who.level <= trust::metrics) return;
  auto found = identify_path(request.with().db, request.project, resource_path(request));
  if (!found) return;
  request.answer.before_sending([it = *found](http_response& response) {
    if (response.status != 200) return; // its handler may hide it
    it.read([&](schema::ResourceId::Reader shown) {
      response.headers.emplace_back(id_header, text(shown.getId()));
      if (shown.getVersion() != 0) response.headers.emplace_back(version_header, std::to_string(shown.getVersion()));
    });
  });
}

} // namespace troupe
