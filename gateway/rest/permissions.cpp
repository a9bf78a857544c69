#include "actors/access/identities.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/permission_lists.hpp"

namespace troupe {
namespace {

std::string permission_json(const permission& one, const std::vector<std::string>* groups) {
  std::string out = "{";
  record_of(one).read([&](auto p) { write_json_fields(out, p); });
  if (groups) write_string_list(out, "groups", *groups);
  return out + '}';
}

std::string list_permissions(const rest_request& from) {
  auto records = from.with().db.read();
  auto with_groups = from.recursion() > 0;
  auto given = with_groups ? givers(records) : decltype(givers(records)){};
  json_list out;
  each_permission(
      from.head->who, records, from.http->parameter("entity-type"), from.http->parameter("project"),
      [&](const permission& one) { out.next() += permission_json(one, with_groups ? &given[one] : nullptr); });
  return std::move(out).take();
}

} // namespace

void get_permissions(const rest_request& from) {
  auto type = from.http->parameter("entity-type");
  if (!type.empty() && !find_entity_type(type))
    return reply_error(from, {fault::invalid, "There is no entity type \"" + std::string{type} + '"'});
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> { return list_permissions(from); });
}

} // namespace troupe
