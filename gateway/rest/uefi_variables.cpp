#include "gateway/rest/instance_root.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/uefi_view.hpp"

namespace troupe {

void get_uefi_variables(const rest_request& from) {
  with_root(from, file_access::read, [from](const located_root& root) {
    auto now = view_uefi(from.with(), in_project(from.head->project, from.parameter(0)), root);
    now ? reply_sync(from, to_json(*now), etag_of(now->bytes())) : reply_error(from, now.error());
  });
}

void put_uefi_variables(const rest_request& from) {
  auto wanted = body_of<schema::UefiVariables>(from);
  if (!wanted) return reply_error(from, wanted.error());
  with_root(from, file_access::write, [from, wanted = *wanted](const located_root& root) {
    auto done = replace_uefi(from.with(), in_project(from.head->project, from.parameter(0)), root, wanted, from.etag());
    if (!done) return reply_error(from, done.error());
    tell_instance_event(from.with(), *from.head, from.parameter(0), uefi_updated, "/uefi-vars", {});
    reply_sync(from, "{}");
  });
}

} // namespace troupe
