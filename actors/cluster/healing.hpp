#pragma once

#include "actors/cluster/member_work.hpp"

#include <chrono>

namespace troupe {

// What the leader does about members that do not renew their leases (actors/records/leases.hpp).

/// Knows since when this leader has seen each lease as it is.
class lease_watch {
public:
  using time = std::chrono::steady_clock::time_point;

  /// Adds the revoking of those that have run out.
  void revoke_expired(batch& into, const snapshot& records, time now);
  /// The members with a revoked lease whose instances are to be looked after now: at once, and then ever more rarely.
  std::vector<member_id> due_for_healing(const snapshot& records, time now);

private:
  struct sighting {
    std::string lease;
    time since, next_try;
    std::chrono::seconds pause{2};
  };
  sighting& see(const snapshot& records, const std::string& location, time now);

  std::map<std::string, sighting> seen_; // by location
};

/// Revokes the lease of a member that is offline, whether it has one or not: an operator has said that it is off.
outcome<batch> plan_revocation(const snapshot& records, const header& head, member_id lost);

/// fault::busy while the lease of an offline member holds: one that is only cut off stops its instances by its end.
outcome<void> check_lease_has_ended(const snapshot& records, member_id lost);
/// Has other members take over that member's instances on shared pools. Each that stays where it is gets a warning.
/// `rescue`: the member is about to be removed, so all of them are taken over, and none is started.
outcome<void> heal_instances(job_context& job, member_id lost, bool rescue);

} // namespace troupe
