#include "gateway/rest/migration.hpp"

#include "actors/records/members.hpp"
#include "actors/storage/volumes.hpp"
#include "gateway/migration/beginning.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/rest/views.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string shown(const migration_secrets& secrets) {
  return secrets.empty() ? "" : dump_json(nlohmann::json(secrets));
}

void send(const rest_request& from, outcome<sending> what) {
  if (!what) return reply_error(from, what.error());
  if (what->to) restrict_to_project(what->to->where, from.with().db.read(), from.head->who, from.project);
  what->view = from.http->parameter("view");
  auto out = gather(from.with(), *what);
  if (!out) return reply_error(from, out.error());
  auto begun = [from, what = *what,
                out = std::make_shared<outgoing>(std::move(*out))](const outcome<operation_record>& record) {
    if (!record) return reply_error(from, record.error());
    reply_operation(from, *record, shown(send(from.context, from.head->who, *record, what, *out)));
  };
  ask<operation_record>(from, role::operations, begun, operation_of(from.with(), from.head, *what));
}

void begin_receiving(const rest_request& from, coming sender, role whom, letter request) {
  if (sender.from) restrict_to_project(sender.from->where, from.with().db.read(), from.head->who, from.project);
  ask_operation(from, whom, std::move(request), [from, sender](const outcome<operation_record>& record) {
    if (!record) return reply_error(from, record.error());
    reply_operation(from, *record, shown(receive(from.context, from.head->who, *record, sender)));
  });
}

} // namespace

bool asks_to_send(schema::RenameInstance::Reader post) {
  return post.hasTarget() || (post.getMigration() && post.getPool().size() == 0 && post.getProject().size() == 0 &&
                              post.getName().size() == 0);
}

void send_migration(const rest_request& from, schema::RenameInstance::Reader post) {
  auto what = sending_of(*from.head, from.parameter(0), post);
  if (what && !from.http->parameter("view-action").empty()) return change_source_view(from);
  // A move is recognized by the UUID in the target's request. Only lxc and incus are known to omit it from copies,
  // so the source is not paused for other clients. The guard protects its writes either way (move_guard.hpp).
  auto client = from.http->header("User-Agent");
  bool is_stock_client = client.starts_with("LXD ") || client.starts_with("Incus ");
  if (what && is_stock_client)
    what->may_pause = from.head->who.may("can_update_state", {"instance", what->project, what->name});
  send(from, std::move(what));
}

void send_migration(const rest_request& from, schema::SnapshotPost::Reader post) {
  send(from, sending_of(*from.head, from.parameter(0), from.parameter(1), post));
}

void receive_migration(const rest_request& from, const message<schema::CreateInstance>& body) {
  auto sender = body.read([](schema::CreateInstance::Reader post) { return sender_of(post); });
  if (!sender) return reply_error(from, sender.error());
  // What is in it for us only stays with us: records, plans and history show no secrets.
  begin_receiving(from, *sender, role::instances, envelope<schema::CreateInstance>{body, from.head});
}

void send_migration(const rest_request& from, const std::string& snapshot, schema::VolumePost::Reader post) {
  send(from, sending_of(from.with(), *from.head, from.parameter(0), from.parameter(2), snapshot, post));
}

void receive_migration(const rest_request& from, const message<schema::VolumesPost>& body) {
  auto sender = body.read([](schema::VolumesPost::Reader post) { return sender_of(post); });
  if (!sender) return reply_error(from, sender.error());
  begin_receiving(from, *sender, role::pools, create_volume{from.parameter(0), {body, from.head}});
}

// With a pool in the query, it is of a custom volume.
void post_arrival(const rest_request& from) {
  auto body = body_of<schema::InstanceArrival>(from);
  if (!body) return reply_error(from, body.error());
  std::string pool{from.http->parameter("pool")};
  auto one = body->read([&](auto arrival) { return arrival_of(from.head, pool, arrival); });
  one.sender ? begin_receiving(from, *one.sender, one.whom, one.request) : ask_async(from, one.whom, one.request);
}

} // namespace troupe
