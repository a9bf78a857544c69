#pragma once

#include "actors/records/project_homes.hpp"
#include "messages/envelope.hpp"
#include "persist/store.hpp"

#include <chrono>
#include <list>
#include <mutex>

// What the tenants of one project may take of the server's memory, database and event log.
namespace troupe {

struct project_share {
  std::string_view key, fallback; // the fallback applies to a restricted project

  std::optional<uint64_t> limit_in(const config_map& project) const;
  outcome<void> check(const project_facts& in, uint64_t wanted) const;
};

namespace shares {
inline constexpr project_share operations{"limits.operations", "256"}, streams{"limits.streams", "128"},
    records{"limits.records", "20000"}, record_bytes{"limits.records.size", "64MiB"},
    event_bytes{"limits.events", "128MiB"}, firewall_rules{"limits.networks.rules", "10000"},
    firewall_entries{"limits.networks.entries", "250000"};
} // namespace shares

/// A trusted client that is no administrator.
bool is_tenant(const principal& who);
/// Also true for the parts of a tenant's job, which have all permissions.
bool acts_for_tenant(principal who);
inline bool is_suspended(const config_map& project) { return is_true(get(project, "security.suspended")); }
outcome<void> check_not_suspended(const snapshot& records, std::string_view project);

struct record_usage {
  int64_t count = 0, bytes = 0;
};

/// Counts as used until its last copy is destroyed.
using share_claim = std::shared_ptr<void>;

/// What the projects use on this server at the moment. Thread-safe.
class share_ledger : public std::enable_shared_from_this<share_ledger> {
public:
  /// One of `shares::operations` or `shares::streams`. An administrator needs none.
  outcome<share_claim> claim(const snapshot& records, const header& head, const project_share& of);
  /// What the writes add to the records of projects. Keep the claim until they are committed.
  outcome<share_claim> claim_records(const snapshot& records, const std::vector<write>& writes);
  void add_event(const std::string& project, size_t bytes);
  void forget_events(const std::string& project);
  /// Whether the caller may cause further events.
  outcome<void> check_events(const snapshot& records, const header& head);
  /// Joins a queue whose first `slots` claims have their turn. `granted` is called once, on any thread, under the lock.
  share_claim await_turn(const std::string& queue, size_t slots, std::function<void()> granted);
  /// Of operations, streams or event bytes.
  uint64_t used(const std::string& project, const project_share& of);

private:
  outcome<share_claim> claim_growth(const snapshot& records, const project_facts& in, record_usage growth);
  void forget_old_events(int64_t minute);

  std::mutex lock_;
  std::map<std::pair<std::string, std::string_view>, uint64_t> claims_; // by project and key
  std::map<std::string, record_usage> claimed_records_;                 // by project
  std::map<std::string, std::list<std::function<void()>>> queues_;      // empty functions have their turn
  std::map<int64_t, std::map<std::string, uint64_t>> event_bytes_;      // by minute and project
};

} // namespace troupe
