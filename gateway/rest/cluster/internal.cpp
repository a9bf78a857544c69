#include "actors/cluster/follower.hpp"
#include "actors/cluster/invitations.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/news_messages.hpp"
#include "backends/image/image_store.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/quorum_recovery.hpp"
#include "gateway/http/stream_relay.hpp"
#include "gateway/rest/cluster/routes.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

void welcome_member(const rest_request& from, const std::string& name) {
  auto records = from.with().db.read();
  auto member = member_named(records, name);
  if (!member) return reply_error(from, member.error());
  auto welcome = message<schema::JoinAnswer>::make([&](schema::JoinAnswer::Builder to) {
    auto events = counted_events(records); // its log begins here
    to.setId(member->id);
    known_peers(from.with()).read([&](auto peers) { to.setPeers(peers); });
    fill(to.initEvents(static_cast<unsigned>(events.size())), events);
  });
  reply_sync(from, to_json(welcome));
}

void reply_done(const rest_request& from, role whom, letter request) {
  auto told = [from](const outcome<void>& done) { done ? reply_sync(from, "{}") : reply_error(from, done.error()); };
  ask<void>(from, whom, told, std::move(request));
}

// A member whose address has changed can still call the others, and tells them.
void note_address(const rest_request& from) {
  batch change;
  auto address = member_address(from.http->parameter("address"));
  if (auto member = find_member(from.with().db.read(), from.via); member && address)
    add_told_address(change, from.with().db.read(), *member, *address);
  if (change.writes.empty()) return;
  auto stored = [door = cluster_door::of(from.with())](const outcome<void>&) { door->members_changed(); };
  ask<void>(from, role::store, stored, propose{change});
}

} // namespace

void post_join(const rest_request& from) {
  auto body = body_of<schema::JoinRequest>(from);
  if (!body || !from.http->peer.shown) return reply_error(from, {fault::forbidden, "not authorized"});
  auto plan = [head = from.head, request = *body, shown = from.http->peer.shown](const snapshot& records) {
    return request.read([&](auto r) { return plan_admission(records, *head, r, shown->fingerprint); });
  };
  auto [name, secret] = body->read([](auto r) { return std::pair{text(r.getName()), text(r.getSecret())}; });
  auto admitted = [from, name = name](const outcome<void>& done) {
    done ? welcome_member(from, name) : reply_error(from, done.error());
  };
  if (!is_clustered(from.with().db.read())) return reply_error(from, {fault::forbidden, "not authorized"});
  auto admit = [from, plan, admitted](const outcome<void>& good) {
    good ? ask<void>(from, role::members, admitted, change_members{plan}) : admitted(good);
  };
  // Another member may have issued the token a moment ago.
  cluster_door::of(from.with())->after_catching_up([from, admit, name = name, secret = secret] {
    management_for(from).accept_password(secret, name, from.http->peer.shown->fingerprint, admit);
  });
}

void get_peers(const rest_request& from) {
  auto& shown = from.http->peer.shown;
  if (shown && is_shut_out(from.with().db.read(), shown->fingerprint)) return reply_sync(from, R"({"removed":true})");
  if (from.via == 0) return reply_error(from, {fault::forbidden, "not authorized"});
  note_address(from);
  reply_sync(from, to_json(known_peers(from.with())));
}

void post_handover(const rest_request& from) { reply_done(from, role::members, relieve_member{from.via}); }

void post_farewell(const rest_request& from) { reply_done(from, role::members, ask_for_peers{from.via}); }

void post_catch_up(const rest_request& from) {
  reply_done(from, role::follower, catch_up{std::string{from.http->parameter("url")}});
}

void post_takeover(const rest_request& from) {
  auto body = body_of<schema::InstanceTakeover>(from);
  body ? ask_async(from, role::instances, envelope{*body, from.head}) : reply_error(from, body.error());
}

void get_member_link(const rest_request& from) {
  from.answer.accept_websocket([door = cluster_door::of(from.with()), via = from.via](
                                   std::shared_ptr<websocket> socket) { door->accept_link(via, std::move(socket)); });
}

void get_member_bus(const rest_request& from) {
  auto door = cluster_door::of(from.with());
  auto ends = door->serve_bus ? relay_sockets() : fail(fault::unavailable, "The server is stopping");
  if (!ends) return reply_error(from, ends.error());
  door->serve_bus(from.via, from.http->peer, from.head->who, std::move(ends->first));
  from.answer.hand_over("capnp", std::move(ends->second));
}

void get_log_position(const rest_request& from) {
  reply_from_blocking_thread(
      from, [&with = from.with()]() -> outcome<std::string> { return to_json(own_log_position(with)); });
}

void get_image_part(const rest_request& from) {
  bool taken = from.with().blocking.submit([from] {
    auto files = from.with().image_files.open(from.parameter(0), from.parameter(1) == "rootfs");
    struct stat facts {};
    if (!files || fstat(files->back().get(), &facts) != 0)
      return reply_error(from, {fault::not_found, "Image not found"});
    http_response out;
    out.body.emplace_back(file_range{std::move(files->back()), 0, static_cast<uint64_t>(facts.st_size)});
    from.answer.send(std::move(out));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
