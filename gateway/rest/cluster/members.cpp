#include "actors/cluster/members.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/moves.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/member_view.hpp"

namespace troupe {
namespace {

outcome<std::string> server_name_in(const rest_request& from) {
  return body_of<schema::ClusterMemberPost>(from).map(
      [](const auto& body) { return body.read([](auto post) { return text(post.getServerName()); }); });
}

} // namespace

void get_members(const rest_request& from) {
  json_list list;
  for (auto members = show_members(from.with(), from.with().db.read()); auto& one : members) {
    if (from.recursion() > 0)
      list.next() += to_json(one);
    else
      one.read([&](auto m) { list.url(member_url(""), view(m.getServerName())); });
  }
  reply_sync(from, std::move(list).take());
}

void post_members(const rest_request& from) {
  auto name = server_name_in(from);
  if (!name) return reply_error(from, name.error());
  auto invited = [from](const outcome<invited_member>& token) {
    token ? reply_operation(from, token->record, R"({"secret":")" + token->secret + "\"}")
          : reply_error(from, token.error());
  };
  ask<invited_member>(from, role::members, invited, invite_member{from.head, *name});
}

void get_member(const rest_request& from) {
  auto records = from.with().db.read();
  auto member = member_named(records, from.parameter(0));
  if (!member) return reply_error(from, member.error());
  for (auto& one : show_members(from.with(), records))
    if (one.read([&](auto m) { return view(m.getServerName()) == member->name; }))
      reply_sync(from, to_json(one), etag_of_member(*member));
}

void put_member(const rest_request& from) {
  auto body = body_of<schema::ClusterMemberPut>(from);
  if (!body) return reply_error(from, body.error());
  member_update request{from.parameter(0), *body, from.etag(), from.http->method == "PATCH"};
  reply_after_change(from, [head = from.head, request](const snapshot& records) {
    return plan_member_update(records, *head, request);
  });
}

void post_member(const rest_request& from) {
  auto to = server_name_in(from);
  if (!to) return reply_error(from, to.error());
  reply_after_change(from, [head = from.head, name = from.parameter(0), to](const snapshot& records) {
    return plan_member_rename(records, *head, name, *to);
  });
}

void delete_member(const rest_request& from) {
  management_for(from).remove_member(from.parameter(0), is_true(from.http->parameter("force")), reply_when_done(from));
}

void get_member_state(const rest_request& from) {
  if (auto good = check_clustered(from.with().db.read()); !good) return reply_error(from, good.error());
  reply_from_blocking_thread(from, [&with = from.with()]() -> outcome<std::string> { return own_state_json(with); });
}

void post_member_state(const rest_request& from) {
  auto body = body_of<schema::ClusterMemberStatePost>(from);
  body ? ask_async(from, role::moves, envelope{*body, from.head}) : reply_error(from, body.error());
}

void post_member_failover(const rest_request& from) {
  auto lost = member_named(from.with().db.read(), from.parameter(0));
  if (!lost) return from.head->plan ? reply_plan(from, tl::unexpected{lost.error()}) : reply_error(from, lost.error());
  ask_async(from, role::moves, heal_member{lost->id, heal_member::cause::operator_asks, from.head});
}

} // namespace troupe
