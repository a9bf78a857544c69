#pragma once

#include "persist/replication/proposals.hpp"

#include <deque>
#include <functional>
#include <map>
#include <unordered_map>
#include <unordered_set>

namespace troupe::replication {

/// Whether it writes a replicated table.
bool needs_cluster(const batch& what);

/// The member's own changes that wait: for their turn, or for what the leader makes of them. What a proposal means to
/// do with the member's own tables was judged before it left, so no other change touches these records until its fate
/// is known.
class outbox {
public:
  using answer = std::function<void(outcome<committed>)>;
  struct local_change {
    batch what;
    answer then;
  };

  /// Its first proposal changes nothing: once that is decided, so is all that earlier runs have proposed.
  outbox(const store& db, uint64_t run, uint64_t boot);
  /// Gives the proposals the numbers of a later run. Only before `is_current`, when no change has been sent yet.
  void renumber(uint64_t run);

  void add(batch what, answer then) { waiting_.push_back({std::move(what), std::move(then)}); }
  /// Those that need nobody else, to be committed together in this order. The others whose turn it is become proposals.
  std::vector<local_change> sort();

  /// Proposals to be sent: all that are not settled, in order (`again`), or the new ones. Until the first one is
  /// settled, only that.
  std::vector<message<schema::Proposal>> to_send(bool again);
  size_t open() const { return open_.size(); }
  size_t size() const { return open_.size() + waiting_.size(); }

  /// What the leader has decided about it is in the tables. Null: that was known already.
  answer settle(uint64_t number);
  void on_disk(uint64_t number) { settled_ = number; }
  /// The one with which this run has begun is settled.
  bool is_current() const { return !open_.contains(begins_); }

private:
  struct proposed {
    message<schema::Proposal> text;
    std::vector<std::string> held;
    answer then;
  };

  void propose(local_change change, std::vector<std::string> held);

  const store& db_;
  const uint64_t boot_;
  uint64_t next_;
  uint64_t sent_ = 0; // the last one
  uint64_t begins_;   // number of the first one
  uint64_t settled_;  // what was decided up to this one is on disk
  std::deque<local_change> waiting_;
  std::map<uint64_t, proposed> open_;
  std::unordered_map<std::string, int> held_; // own records by how many proposals
};

} // namespace troupe::replication
