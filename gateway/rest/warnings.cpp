#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/filter.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/warning_change.hpp"

namespace troupe {
namespace {

void change(const rest_request& from, std::optional<std::string> status) {
  auto request = change_warning(from.with().db.read(), *from.head, from.parameter(0), std::move(status));
  if (!request) return reply_error(from, request.error());
  ask<void>(
      from, role::store,
      [from](const outcome<void>& done) {
        if (done)
          reply_sync(from, "{}");
        else
          reply_error(from, done.error());
      },
      std::move(*request));
}

} // namespace

void get_warnings(const rest_request& from) {
  auto filter = list_filter::parse(from.http->parameter("filter"));
  if (!filter) return reply_error(from, filter.error());
  auto project = from.http->parameter("project");
  json_list list;
  for (auto warnings = all_warnings(from.with().db.read()); auto& [key, record, member] : warnings) {
    auto shown = to_json(record);
    if (!filter->matches(shown)) continue;
    record.read([&](schema::Warning::Reader w) {
      if (!project.empty() && view(w.getProject()) != project) return;
      if (from.recursion() > 0)
        list.next() += shown;
      else
        list.url("/1.0/warnings/", view(w.getUuid()));
    });
  }
  reply_sync(from, std::move(list).take());
}

void get_warning(const rest_request& from) {
  auto found = find_warning(from.with().db.read(), from.parameter(0));
  if (!found) return reply_error(from, {fault::not_found, "Warning not found"});
  reply_sync(from, to_json(found->record));
}

void put_warning(const rest_request& from) {
  auto body = body_of<schema::WarningPut>(from);
  if (!body) return reply_error(from, body.error());
  change(from, body->read([](schema::WarningPut::Reader put) { return text(put.getStatus()); }));
}

void delete_warning(const rest_request& from) { change(from, std::nullopt); }

} // namespace troupe
