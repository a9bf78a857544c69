#pragma once

#include "actors/messaging/member_calls.hpp"
#include "messages/member_calls.capnp.h"

namespace troupe {

using request_builder = schema::MemberRequest::Builder;

/// A request about the operation, instance or custom volume `name`. `choose` sets the union.
template <class Choose>
member_request request_about(std::shared_ptr<const header> head, const std::string& name, Choose choose) {
  auto body = message<schema::MemberRequest>::make([&](request_builder to) {
    to.setName(name);
    choose(to);
  });
  return {std::move(body), std::move(head)};
}

/// A request about the member itself.
template <class Choose>
member_request member_wide_request(std::shared_ptr<const header> head, Choose choose) {
  return request_about(std::move(head), {}, choose);
}

member_request await_request(const std::string& operation);
member_request cancel_request(const std::string& operation);

/// The id of the operation that the request has begun.
std::string operation_in(const member_reply& reply);

/// The request as it is sent, and the reply or refusal in what comes back.
message<schema::MemberCall> call_of(const snapshot& records, const member_request& what);
outcome<member_reply> reply_in(schema::MemberResult::Reader result);

/// The result has no permissions of its groups yet; see `give_rights`.
principal principal_of(schema::InstanceMove::Caller::Reader caller);
void fill(schema::InstanceMove::Caller::Builder into, const principal& who);

} // namespace troupe
