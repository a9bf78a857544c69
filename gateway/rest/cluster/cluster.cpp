#include "actors/cluster/backup_file.hpp"
#include "actors/cluster/health.hpp"
#include "actors/cluster/invitations.hpp"
#include "gateway/cluster/cluster_door.hpp"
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
  reply_from_fiber(from, [from, request = *body] {
    return recover_quorum(from.with(), *from.head, request).map(to_json<schema::ClusterRecovery>);
  });
}

void get_cluster_health(const rest_request& from) {
  if (from.via != 0) return reply_sync(from, to_json(cluster_health(from.with().db.read(), *from.with().cluster)));
  management_for(from).health([from](const outcome<message<schema::ClusterHealth>>& health) {
    health ? reply_sync(from, to_json(*health)) : reply_error(from, health.error());
  });
}

void post_cluster_addresses(const rest_request& from) {
  auto body = body_of<schema::ClusterAddresses>(from);
  if (!body) return reply_error(from, body.error());
  management_for(from).set_addresses(body->read([](auto post) { return to_map(post.getAddresses()); }),
                                     reply_when_done(from));
}

void get_cluster_backup(const rest_request& from) {
  if (auto good = check_clustered(from.with().db.read()); !good) return reply_error(from, good.error());
  auto send = [from] {
    bool taken = from.with().blocking.submit([from] {
      http_response out;
      out.headers.emplace_back("Content-Type", "application/octet-stream");
      out.body.emplace_back(encode_cluster_backup(from.with().db.read()));
      from.answer.send(std::move(out));
    });
    if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
  };
  cluster_door::of(from.with())->after_catching_up(send);
}

void post_cluster_restore(const rest_request& from) {
  if (from.http->spool_size > cluster_backup_bytes_max)
    return reply_error(from, {fault::too_large, "A cluster backup has at most 512 MiB"});
  std::string dry_run{from.http->parameter("dry-run")};
  if (!dry_run.empty() && !is_true(dry_run) && dry_run != "false" && dry_run != "0")
    return reply_error(from, {fault::invalid, "dry-run must be true or false"});
  bool taken = from.with().blocking.submit([from, dry_run] {
    std::string backup = from.http->body;
    backup.resize(from.http->spool ? from.http->spool_size : backup.size());
    if (from.http->spool &&
        pread(from.http->spool.get(), backup.data(), backup.size(), 0) != static_cast<ssize_t>(backup.size()))
      return reply_error(from, {fault::backend_failed, "Cannot read the uploaded backup"});
    management_for(from).restore(backup, is_true(dry_run),
                                 [from](const outcome<operation_record>& record) { reply_begun(from, record); });
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
