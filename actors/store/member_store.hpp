#pragma once

#include "actors/cluster/store_requests.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "persist/replication/replica.hpp"

#include <deque>

namespace troupe {

/// The store of a cluster's member, as the STORE actor has it: a replica with its clock and its network, and the
/// changes that cannot go to it yet. The actor calls `settle` after each round of letters.
class member_store {
public:
  using answer = replication::outbox::answer;
  struct ways_out {
    std::function<void(const committed&)> tell;                 // events that are on disk
    std::function<void(const std::vector<write>&)> wrote;       // what other members have changed
    std::function<void(const std::vector<write>&)> stored = {}; // all changes
  };

  /// `restarted`: it was a member before, and changes of that time may be on their way.
  static outcome<std::unique_ptr<member_store>> make(services& with, ways_out out, bool restarted);
  member_store(services& with, member_id self, ways_out out) : with_{with}, self_{self}, out_{std::move(out)} {}

  /// fault::unavailable, and nothing is changed, if the change needs a leader and there is none for some seconds. What
  /// has been sent to a leader waits until its fate is known: nobody may undo what can still be committed.
  void change(batch what, answer then);
  void receive(const from_member& what);
  outcome<void> perform(const change_duty& what);
  outcome<void> perform(const lead_alone& what);
  /// Returns after how long it wants to be called again.
  std::chrono::milliseconds settle();

  struct held_change {
    batch what;
    answer then;
    cluster_view::clock::time_point since;
  };
  /// The server has been removed. Applies all that its log has: a crash may have come between the answer to a change
  /// and the next synced write. Changes that are on their way to a leader fail; returns those that have not begun.
  std::deque<held_change> end();

private:
  member_id leader() const;
  bool takes_up_old_work(const batch& what) const;
  bool release_held();
  void publish();
  bool awaits_other_members() const;
  void tidy_old_work();
  void save_tables(replication::resync_reason why);
  void note_clock(member_id of, int64_t its_time);

  services& with_;
  const member_id self_;
  const ways_out out_;
  std::unique_ptr<replication::replica> replica_;
  std::deque<held_change> held_;
  std::set<std::string> old_work_;        // operations that the journal had at the start
  std::vector<std::string> old_arrivals_; // notes of pending_arrivals.hpp that were there at the start
  std::string trouble_;
  const cluster_view::clock::time_point started_ = cluster_view::clock::now();
  bool is_tidied_ = false;
  std::vector<message<schema::Event>> access_events_; // of other members' changes that are being applied
  std::string saved_tables_;                          // the file of `save_tables`, until a warning has named it

  /// A message that has waited makes its sender's clock look late, so the largest difference of a period counts.
  struct clock_samples {
    int64_t skew_ms = 0, largest = INT64_MIN;
    cluster_view::clock::time_point since = cluster_view::clock::now();
  };
  std::map<member_id, clock_samples> clocks_;
};

/// What the leader would say to the batch, apart from its conditions.
outcome<void> validate_in_cluster(const snapshot& records, const batch& what);

} // namespace troupe
