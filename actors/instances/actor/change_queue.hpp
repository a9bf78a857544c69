#pragma once

#include "actors/config/instance_nics.hpp"
#include "actors/operations/operations.hpp"

#include <deque>

namespace troupe {

class instance;

/// Runs the changes of an instance one at a time. A change is planned when its turn comes, so it sees the result of
/// the one before. Its turn lasts until its operation has ended.
class change_queue {
public:
  using planner = std::function<outcome<std::shared_ptr<saga>>()>;
  /// Gets the operation once it is journaled, or the reason why it has not begun.
  using receiver = std::function<void(const outcome<operation_record>&)>;

  explicit change_queue(instance& owner) : me_{owner} {}

  void add(planner plan, receiver begun);
  /// For a fiber: begins a change at once. It takes the turn if that is free, and otherwise runs beside its holder.
  outcome<operation_record> begin_now(const planner& plan);
  /// For a fiber: begins an operation that changes nothing of the instance itself.
  outcome<operation_record> begin_beside(const planner& plan);

  bool is_busy() const { return running_.has_value(); }
  bool is_running(const std::string& operation) const { return running_ && running_->operation == operation; }
  /// The operation of the running change has ended, and the next change begins.
  void end_running();
  /// The actor ends. If the instance was deleted or renamed, the waiting changes are refused.
  void refuse_waiting();

  /// Fails if the instance is on another member, or its volumes are still arriving here.
  outcome<void> check_is_here() const;

private:
  struct waiting_change {
    planner plan;
    receiver begun;
  };
  struct running_change {
    std::string operation;       // empty until it is journaled
    std::string claimant;        // the instance for which it holds a part of the project's limits; empty: none
    std::vector<nic_facts> nics; // from before the change, if it may remove some
  };

  outcome<std::shared_ptr<saga>> make_plan(const planner& plan) const;
  outcome<operation_record> begin_in_turn(const planner& plan);
  outcome<operation_record> claim_and_journal(const std::shared_ptr<saga>& plan);
  void release_turn();
  void begin_waiting();

  instance& me_;
  std::optional<running_change> running_;
  std::deque<waiting_change> waiting_;
};

} // namespace troupe
