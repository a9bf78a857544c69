#pragma once

#include "actors/messaging/ask.hpp"
#include "actors/records/members.hpp"

namespace troupe {

/// Removes a member from the cluster. It runs on a fiber of `actor`.
struct member_removal {
  caf::event_based_actor* actor;
  const troupe::services& services;
  std::shared_ptr<const header> requestor;
  std::string name;
  bool force = false; // also if the member is offline, or still has instances

  /// Returns when the member has no record any more.
  outcome<void> run() const;

private:
  template <class Reply>
  outcome<Reply> ask(role whom, question<Reply> request) const;

  outcome<member_facts> find_removable() const;
  outcome<void> rescue_instances(const member_facts& lost) const;
  outcome<void> mark_as_leaving(member_id member) const;
  void notify(const member_facts& removed) const;
};

} // namespace troupe
