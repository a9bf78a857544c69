#include "actors/cluster/invitations.hpp"
#include "gateway/cluster/quorum_recovery.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/views/member_view.hpp"
#include "runtime/base/certificate.hpp"

namespace troupe {

cluster_management management_for(const rest_request& from) {
  return {role::rest_door, from.with(), from.head, named_target(from)};
}

cluster_management::done reply_when_done(const rest_request& from, const std::string& location) {
  return [from, location](const outcome<void>& result) {
    if (!result) return reply_error(from, result.error());
    location.empty() ? reply_sync(from, "{}") : reply_created(from, location);
  };
}

void reply_after_change(const rest_request& from, change_plan plan, const std::string& location) {
  management_for(from).change(std::move(plan), reply_when_done(from, location));
}

std::string named_target(const rest_request& from) {
  auto given = from.http->parameter("target");
  return !given.empty() && is_clustered(from.with().db.read()) ? std::string{given} : std::string{};
}

void get_cluster(const rest_request& from) {
  auto records = from.with().db.read();
  auto& shown = from.http->peer.shown;
  if (from.head->who.level < trust::granted && !(shown && is_introduced(records, shown->fingerprint)))
    return reply_error(from, {fault::forbidden, "not authorized"});
  auto json = to_json(show_cluster(records));
  reply_sync(from, json, etag_of(json));
}

void put_cluster(const rest_request& from) {
  auto body = body_of<schema::ClusterPut>(from);
  if (!body) return reply_error(from, body.error());
  if (!body->read([](auto put) { return put.getEnabled(); }) && !is_clustered(from.with().db.read()))
    return reply_sync(from, "{}");
  management_for(from).enter(from.context.listeners, *body,
                             [from](const outcome<operation_record>& record) { reply_begun(from, record); });
}

void put_cluster_certificate(const rest_request& from) {
  auto body = body_of<schema::ClusterCertificatePut>(from);
  if (!body) return reply_error(from, body.error());
  body->read([&](auto put) { management_for(from).update_certificate(put, reply_when_done(from)); });
}

void post_placement(const rest_request& from) {
  auto found = body_of<schema::CreateInstance>(from).and_then([&](const auto& body) {
    return body.read([&](auto post) { return management_for(from).explain_placement(from.project, post); });
  });
  found ? reply_sync(from, to_json(*found)) : reply_error(from, found.error());
}

void post_cluster_recovery(const rest_request& from) {
  auto body = body_of<schema::ClusterRecovery>(from);
  if (!body) return reply_error(from, body.error());
  reply_from_blocking_thread(from, [from, request = *body] {
    return recover_quorum(from.with(), *from.head, request).map(to_json<schema::ClusterRecovery>);
  });
}

} // namespace troupe
