#pragma once

#include "actors/messaging/member_requests.hpp"

namespace troupe {

// A transfer between members is a series of requests on a thread that may block.

/// In whose name it is done. The operations that it begins are children of `head->parent`.
struct member_job {
  const services& with;
  std::shared_ptr<const header> head;

  member_id self() const { return own_member(with.db.read()); }
  member_job in(const std::string& project) const;
  /// With all rights: for what follows from a request that has been judged.
  member_job trusted() const;

  /// See `request_about`.
  template <class Choose>
  outcome<member_reply> ask(member_id whom, const std::string& name, Choose choose) const {
    return call_member_and_wait(with, whom, request_about(head, name, choose));
  }
  /// Waits for the end of the operation that `ask` has begun.
  outcome<void> await(member_id whom, const member_reply& begun) const;
  outcome<void> commit(batch what) const;
};

/// An instance, or with `pool` a custom volume or its snapshot.
struct pushed_data {
  std::string name, pool = {}, snapshot = {};
  bool live = false, volume_only = false, stop_late = false;
};

/// Has the member `from` send the data into `arrival`, an operation of the member `to` that waits for a push migration,
/// and waits for both.
outcome<void> push_to_member(const member_job& job, member_id from, const pushed_data& what, member_id to,
                             const member_reply& arrival);

/// For a change of all instances, which the caller may ask for: that of one on another member. Does not block; `then`
/// gets the operation's id, on the loop's thread.
void change_state_at(const services& with, member_id owner, const std::string& name,
                     const envelope<schema::ChangeInstanceState>& change,
                     std::function<void(outcome<std::string>)> then);

} // namespace troupe
