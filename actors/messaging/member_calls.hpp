#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

// How actors ask the other members of a cluster. Letters never leave a member: another one is asked by a REST request.

/// How long a change waits for a leader; then it fails with `no_majority`.
inline constexpr std::chrono::seconds leader_patience{5};
inline error no_majority() {
  return {fault::unavailable,
          "This member has no quorum: it does not reach a majority of the cluster's voters; nothing was changed"};
}

struct member_request {
  std::string method, target; // with its query, encoded
  std::string body = {};      // JSON
  /// In whose name it is asked, and of which operation it is a part. Null: the daemon's own, with all rights.
  std::shared_ptr<const header> head = {};
};

/// Asks that member, which may be this one, and which does not pass the request on. It first waits until its tables
/// have what ours have now, and the answer waits until ours have what it has changed. `then` gets the `metadata` of the
/// answer as JSON, or the member's error; fault::unavailable if the member does not answer, or goes offline meanwhile.
/// Any thread; `then` runs on the loop's thread.
void call_member(const services& with, member_id whom, member_request what,
                 std::function<void(outcome<std::string>)> then);
/// The same, and `then` runs in the actor, which has to take `resume`.
void call_member(caf::event_based_actor* self, const services& with, member_id whom, member_request what,
                 std::function<void(outcome<std::string>)> then);
/// The same for threads that may block.
outcome<std::string> call_member_and_wait(const services& with, member_id whom, member_request what);

} // namespace troupe
