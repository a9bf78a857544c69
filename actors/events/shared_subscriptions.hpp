#pragma once

#include "actors/events/event_log_data.hpp"
#include "actors/records/members.hpp"

namespace troupe {

// Durable subscriptions named @NAME belong to the cluster; all others to their member. The member that serves one, its
// holder, keeps it in its own table, so that it works without a quorum. It publishes a copy with a position in the
// cluster's database. Another member makes itself the holder by changing that copy, and the former holder drops its own
// record when it sees the change.
//
// A subscription is not published while the cluster has another one of its name. Two members can create
// one at the same time.

inline bool is_cluster_subscription(std::string_view name) { return name.starts_with('@'); }

struct shared_subscription {
  durable_facts facts; // as other members show it
  member_id holder = 0;
};
std::string shared_subscription_key(std::string_view name);
std::optional<shared_subscription> find_shared_subscription(const snapshot& records, const std::string& name);
std::vector<std::string> shared_subscription_names(const snapshot& records);

/// Makes this member the holder. It does nothing if the cluster has no such subscription.
batch plan_claim(const snapshot& records, const std::string& name);

/// The cluster's copy of that subscription may be out of date.
void publish_soon(event_log_data& log, const std::string& name);
void publish_now(const log_ptr& log);

/// Drops this member's record of that subscription, and ends its reader, if another member has claimed or deleted it.
void follow_shared_subscription(event_log_data& log, const std::string& name);
/// The same for all, which are also published.
void follow_shared_subscriptions(event_log_data& log);

} // namespace troupe
