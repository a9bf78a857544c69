#pragma once

#include "persist/replication/decider.hpp"
#include "persist/replication/engine.hpp"
#include "persist/replication/outbox.hpp"
#include "persist/replication/table_hashes.hpp"

namespace troupe::replication {

struct replica_options {
  uint64_t self = 1;
  unsigned seed = 1;
  engine::timing pace;
  unsigned repeat_ms = 500;   // a proposal without an answer is sent again
  unsigned trim_after = 1024; // entries applied since the last marker
  unsigned trailing = 2048;   // entries kept before it, for members that are behind
  decider::rules rules = {};
  unsigned compare_ms = 600'000;            // between two comparisons of the members' tables
  std::function<int64_t()> wall_clock = {}; // in milliseconds; sent with each message
};

using resync_reason = schema::Resync::Reason;

/// What a member has heard from another one. Only the leader hears from all.
struct peer_state {
  uint64_t order = 0, boot = 0, applied = 0; // of its last message
  std::string differing = {};                // its tables that differed from the leader's in the last comparison
  // On the leader:
  uint64_t progressed_at = 0, resync_after = 0, heard_at = 0;
  std::optional<table_hashes> hashes = {}; // for the current comparison
};

/// A member's store in a cluster. All changes of the store go through `change`: those of the member's own tables are
/// committed here, those that touch replicated tables are first decided about by the leader. Then every member makes
/// them, and the proposer with them its own part and the events. The answer comes when they are in this member's
/// tables, and the events are told when they are on its disk, a few milliseconds later: after a crash their numbers are
/// still theirs.
///
/// One thread, no clock, no network: the owner tells the time, carries messages and calls `settle` after each round of
/// what has come, and at `deadline`. One synced write covers all that a round has brought. If the disk fails, the
/// replica goes on a little later from what is there, as after a crash.
class replica {
public:
  struct ways_out {
    std::function<void(uint64_t to, message<schema::MemberMessage>)> send;
    std::function<void(const committed&)> tell; // in the order of the event log
    std::function<void(const std::vector<::troupe::write>&)> wrote =
        {}; // in the tables now, and nobody here has asked for it
    /// Sees each accepted change of another member before it is applied.
    std::function<void(const decision&)> applies = {};
    /// Runs before the leader's tables replace this member's. If it throws, they are not replaced.
    std::function<void(resync_reason)> resyncs = {};
    /// Sees all that is in the tables now, with what the leader has added.
    std::function<void(const std::vector<::troupe::write>&)> stored = {};
  };

  /// Makes a server with its data the first member of a cluster; to be committed once, before the replica is made.
  static batch founding(uint64_t self);

  /// `db` must outlive it, and be changed by nobody else.
  static outcome<std::unique_ptr<replica>> make(store& db, replica_options options, ways_out out);

  void change(batch what, outbox::answer then) { mine_.add(std::move(what), std::move(then)); }
  void receive(uint64_t now, uint64_t from, const message<schema::MemberMessage>& what);
  void settle(uint64_t now);
  uint64_t deadline() const;

  /// As leader: a new member, or another duty of one. fault::busy while another change is on its way, while the leader
  /// is new, or while a member that is to vote is not up to date.
  outcome<void> set_member(uint64_t now, server one);
  outcome<void> remove_member(uint64_t now, uint64_t id);
  outcome<void> hand_over(uint64_t now, uint64_t to);
  /// When a majority is lost for good: this member becomes the only one, with all that its log has and then `also`.
  /// Members that have more of the log must never speak to it again.
  outcome<void> lead_alone(uint64_t now, std::vector<::troupe::write> also);

  bool leads() const { return engine_ && engine_->leads(); }
  uint64_t leader() const { return engine_ ? engine_->leader() : 0; }
  std::vector<server> members() const;
  uint64_t applied() const { return applied_; }
  /// All that this member had proposed before it began is in its tables.
  bool is_current() const { return mine_.is_current(); }
  /// It was started from an old copy of its database.
  bool was_outdated() const { return was_outdated_; }
  const std::map<uint64_t, peer_state>& peers() const { return peers_; }
  /// False for a moment after its disk has failed.
  bool is_running() const { return engine_ != nullptr; }
  /// Why it stopped last; empty: it has not.
  const std::string& trouble() const { return trouble_; }
  /// Changes without an answer.
  size_t pending() const { return mine_.size(); }

private:
  struct round;

  replica(store& db, replica_options options, ways_out out, uint64_t run);
  template <class Step>
  outcome<void> lead(uint64_t now, Step&& step);
  template <class Change>
  outcome<void> change_members(uint64_t now, Change&& change);
  void begin(uint64_t now);
  void stop(uint64_t now, const std::string& why);
  void take(uint64_t now, effects done);
  void tell_applied_changes(uint64_t now, uint64_t first, const std::vector<log_entry>& entries);
  void say(uint64_t to, const raft_message& what);
  message<schema::MemberMessage> write_message(const std::function<void(schema::MemberMessage::Builder)>& fill);
  void ask(uint64_t now);
  void decide(uint64_t now);
  bool write(uint64_t now);
  void add_trim(round& to);
  void add_applied(round& to);
  void add_decision(decision one, round& to);
  void saved();
  void finish(uint64_t now, round& done);
  void tell_events();
  void tell_writes(const round& done);
  void tell_commits();
  log_entry entry_at(uint64_t index) const;
  bool is_of_this_run(const decision& one) const;

  // replica_repair.cpp
  void replace_tables(const installation& what, uint64_t term);
  void install(uint64_t now, const installation& what);
  void tell_outdated(uint64_t to, uint64_t boot, uint64_t run);
  void skip_forgotten_runs();
  void check_own_past(const proposer& known);
  bool contradicts_applied(schema::RaftMessage::Reader said) const;
  bool answers_from_marker(uint64_t leader, schema::RaftMessage::Reader said);
  void watch_member(uint64_t now, uint64_t member, schema::RaftMessage::Reader said);
  void send_resync(uint64_t now, uint64_t to, resync_reason why);
  void take_resync(uint64_t now, schema::Resync::Reader what);
  void compare_soon(uint64_t now);
  void begin_comparison(uint64_t now);
  void report_hashes(uint64_t now);
  void take_hashes(uint64_t now, uint64_t from, const table_hashes& hashes);
  bool is_of_majority(const table_hashes& hashes) const;

  store& db_;
  const replica_options options_;
  const ways_out out_;
  uint64_t run_;
  const uint64_t boot_;        // tells this start from one with the same run, after a restore of the database
  uint64_t forgotten_run_ = 0; // the highest that others know and this database does not
  const uint64_t first_taken_; // `taken_` at the start
  bool was_outdated_ = false;
  uint64_t compare_at_ = 0, compared_index_ = 0; // as leader: the next comparison, and the entry of the last one
  outbox mine_;
  std::vector<outbox::local_change> own_; // for the next write
  std::unique_ptr<engine> engine_;
  std::optional<decider> decider_; // as leader, once all entries of earlier leaders are applied
  uint64_t led_term_ = 0, decides_from_ = 0;

  uint64_t applied_ = 0, first_ = 1, last_ = 0; // of the log
  uint64_t taken_ = 0;                          // the last decision about an own proposal that is in the tables
  log_marker marker_;
  std::map<uint64_t, log_entry> unsaved_;
  std::vector<::troupe::write> log_writes_;
  std::vector<std::pair<uint64_t, raft_message>> after_disk_; // what may only be said then
  bool promises_ = false;
  uint64_t order_;                       // of the last message that left
  std::map<uint64_t, peer_state> peers_; // on the leader also of itself, for its hashes
  std::map<uint64_t, uint64_t> told_;    // members, and the last entry that they know to be agreed upon

  struct remote_proposal {
    uint64_t member;
    message<schema::MemberMessage> text;
  };
  std::deque<remote_proposal> inbox_;         // as leader
  std::pair<uint64_t, uint64_t> asked_{0, 0}; // leader and term that the proposals were sent to
  uint64_t asked_at_ = 0;

  std::unordered_set<std::string> touched_; // own records changed by this run before it was current
  uint64_t retry_at_ = 0;                   // without an engine
  std::string trouble_;

  std::vector<committed> untold_; // not on disk yet
  uint64_t sync_at_ = 0;          // 0: all is there
};

} // namespace troupe::replication
