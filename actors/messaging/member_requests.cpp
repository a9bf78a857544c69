#include "actors/messaging/member_requests.hpp"

#include "actors/records/error_record.hpp"
#include "actors/records/event_cause.hpp"
#include "messages/config_map.hpp"
#include "messages/message_copy.hpp"
#include "persist/replication/log.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::pair<trust, std::string_view> level_names[] = {
    {trust::full, "full"}, {trust::restricted, "restricted"}, {trust::granted, "granted"}};

} // namespace

member_request await_request(const std::string& operation) {
  return request_about(internal_header(), operation, [](request_builder to) { to.setAwaitOperation(); });
}

member_request cancel_request(const std::string& operation) {
  return request_about(internal_header(), operation, [](request_builder to) { to.setCancelOperation(); });
}

std::string operation_in(const member_reply& reply) {
  return reply.read([](schema::MemberReply::Reader got) { return text(got.getOperation()); });
}

principal principal_of(schema::InstanceMove::Caller::Reader caller) {
  auto level = std::ranges::find(level_names, view(caller.getLevel()), &std::pair<trust, std::string_view>::second);
  return {.username = text(caller.getUsername()),
          .protocol = text(caller.getProtocol()),
          .address = text(caller.getAddress()),
          .level = level == std::end(level_names) ? trust::none : level->first,
          .projects = to_vector(caller.getProjects()),
          .groups = to_vector(caller.getGroups())};
}

void fill(schema::InstanceMove::Caller::Builder into, const principal& who) {
  into.setUsername(who.username);
  into.setProtocol(who.protocol);
  into.setAddress(who.address);
  for (auto [level, name] : level_names)
    if (level == who.level) into.setLevel(std::string{name});
  fill(into.initProjects(static_cast<unsigned>(who.projects.size())), who.projects);
  fill(into.initGroups(static_cast<unsigned>(who.groups.size())), who.groups);
}

message<schema::MemberCall> call_of(const snapshot& records, const member_request& what) {
  return message<schema::MemberCall>::make([&](schema::MemberCall::Builder call) {
    what.body.read([&](auto request) { call.setRequest(request); });
    call.setProject(what.head->project);
    fill(call.initCaller(), what.head->who);
    call.setUid(what.head->who.uid);
    call.setParent(what.head->parent);
    auto ancestors = ancestors_of_parent(records, *what.head);
    fill(call.initAncestors(static_cast<unsigned>(ancestors.size())), ancestors);
    call.setApplied(replication::read_applied(records));
  });
}

outcome<member_reply> reply_in(schema::MemberResult::Reader result) {
  if (result.isReply()) return copy_of<schema::MemberReply>(result.getReply());
  return tl::unexpected{error_of(result.getFailure())};
}

} // namespace troupe
