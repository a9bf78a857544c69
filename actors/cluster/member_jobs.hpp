#pragma once

#include "actors/messaging/member_calls.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

// A transfer between members is a series of REST requests on a thread that may block.

/// In whose name it is done. The operations that it begins are children of `head->parent`.
struct member_job {
  const services& with;
  std::shared_ptr<const header> head;

  member_id self() const { return own_member(with.db.read()); }
  member_job in(const std::string& project) const;
  /// With all rights: for what follows from a request that has been judged.
  member_job trusted() const;

  /// The answer's metadata. `path` may have a query; the project is added.
  outcome<nlohmann::json> ask(member_id whom, std::string method, const std::string& path,
                              const nlohmann::json& body = {}) const;
  /// Waits for the end of an operation, as `ask` has returned it.
  outcome<void> await(member_id whom, const nlohmann::json& operation) const;
  outcome<void> commit(batch what) const;
};

/// Has the member `from` send what is at `path` into `arrival`, an operation of the member `to` that waits for a push
/// migration, and waits for both. `request`: further fields for the sender.
outcome<void> push_to_member(const member_job& job, member_id from, const std::string& path, nlohmann::json request,
                             member_id to, const nlohmann::json& arrival);

/// For a change of all instances, which the caller may ask for: that of one on another member. Does not block; `then`
/// gets the operation's id, on the loop's thread.
void change_state_at(const services& with, member_id owner, const std::string& name,
                     const envelope<schema::ChangeInstanceState>& change,
                     std::function<void(outcome<std::string>)> then);

} // namespace troupe
