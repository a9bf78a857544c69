#pragma once

#include "persist/replication/proposals.hpp"

#include <deque>
#include <functional>
#include <unordered_map>

namespace troupe::replication {

/// What the leader makes of proposals: each is judged against the tables with everything on top that is in the log
/// already, applied or not. Nobody else judges: the others write what the decisions say.
class decider {
public:
  /// What a change means for records that it does not touch itself: refuses it, or adds writes and events. Null:
  /// nothing.
  struct rules {
    std::function<bool(const batch& what)> concern;
    std::function<outcome<batch>(const snapshot& records, const batch& what)> complete;
  };

  /// Begins anew: as a leader, when all that was in the log by then has been applied.
  decider(const store& db, const rules& by) : db_{db}, rules_{by} {}

  /// nullopt: it is not its turn. It was decided before, or one before it is missing; the member sends that again.
  std::optional<decision> decide(uint64_t member, schema::Proposal::Reader proposal, uint64_t index);
  /// The member's last run, if the proposal is numbered as if that run had not happened. Otherwise 0.
  uint64_t forgotten_run(uint64_t member, schema::Proposal::Reader proposal) const;
  /// The log is in the tables up to this index. Ends a series of decisions: the view that they shared must not be there
  /// while the store commits.
  void applied(uint64_t index);

private:
  using place = std::pair<table, std::string>;
  struct hash {
    size_t operator()(const place& at) const {
      return std::hash<std::string>{}(at.second) * 31 + static_cast<size_t>(at.first);
    }
  };
  struct coming {
    std::optional<std::string> value;
    uint64_t index; // of the entry
  };

  std::optional<std::string> value_at(const snapshot& records, table where, const std::string& key) const;
  outcome<batch> judge(const snapshot& records, schema::Proposal::Reader proposal);
  void expect(const write& what, uint64_t index);

  const store& db_;
  const rules& rules_;
  std::unordered_map<place, coming, hash> ahead_;
  std::deque<std::pair<uint64_t, place>> order_; // in which they leave `ahead_`
  std::optional<snapshot> view_;                 // with all of `ahead_` but `unseen_`
  std::vector<write> unseen_;
};

} // namespace troupe::replication
