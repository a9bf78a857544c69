#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

namespace schema {
struct MemberRequest;
struct MemberReply;
} // namespace schema

// How actors ask the other members of a cluster: by a typed request over the bus (messages/member_calls.capnp).

/// How long a change waits for a leader; then it fails with `no_majority`.
inline constexpr std::chrono::seconds leader_patience{5};
inline error no_majority() {
  return {fault::unavailable,
          "This member has no quorum: it does not reach a majority of the cluster's voters; nothing was changed"};
}

/// The header names the project, the caller whose permissions count, and the parent operation.
/// `member_requests.hpp` builds these.
struct member_request {
  message<schema::MemberRequest> body;
  std::shared_ptr<const header> head;
};
using member_reply = message<schema::MemberReply>;
using member_then = std::function<void(const outcome<member_reply>&)>;

/// Asks that member, which may be this one, and which does not pass the request on. It first waits until its tables
/// have what ours have now, and the reply waits until ours have what it has changed. fault::unavailable if the member
/// does not answer, or goes offline meanwhile. Any thread; `then` runs on the loop's thread.
void call_member(const services& with, member_id whom, member_request what, member_then then);
/// The same for a fiber, or a thread that may block.
outcome<member_reply> call_member_and_wait(const services& with, member_id whom, member_request what);

struct member_rest_request {
  std::string method, target;              // with its query, encoded
  std::string body = {};                   // JSON
  std::shared_ptr<const header> head = {}; // null: the daemon's own, with all permissions
};

/// As `call_member`, over REST; `then` gets the response's `metadata` as JSON. It is for a client's REST request, and
/// for questions about the membership, which also a member that is offline or removed must be able to ask.
void call_member_by_rest(const services& with, member_id whom, member_rest_request what,
                         std::function<void(outcome<std::string>)> then);

} // namespace troupe
