#pragma once

#include "actors/cluster/members.hpp"
#include "actors/messaging/actor_fibers.hpp"

namespace troupe {

/// The join tokens that this member has issued. Each is an operation, by which clients list and revoke it, and an
/// invitation in the database. Part of the MEMBERS actor.
class join_tokens {
public:
  /// `on_expiry` runs after a token has expired.
  join_tokens(caf::event_based_actor* self, services& with, std::function<void()> on_expiry)
      : with_{with}, on_expiry_{std::move(on_expiry)}, fibers_{self} {}

  /// For a fiber.
  outcome<invited_member> issue(const invite_member& request);
  /// The operation has ended, as after a revocation.
  void forget(const std::string& operation) { tokens_.erase(operation); }
  /// Ends the operations of tokens that were used or replaced.
  void end_used(const snapshot& records);
  /// Adds the deletion of the invitations whose operation no longer exists.
  void erase_ended_invitations(batch& into, const snapshot& records) const;

private:
  struct issued_join_token {
    std::string member_name;
    bool is_stored = false; // its invitation is in the database
  };

  outcome<operation_record> begin_token_operation(const invite_member& request, int64_t expires_at);
  void end(const std::string& operation, const outcome<void>& result);

  services& with_;
  const std::function<void()> on_expiry_;
  std::map<std::string, issued_join_token> tokens_; // by operation
  actor_fibers fibers_;
};

} // namespace troupe
