#pragma once

#include "actors/instances/instance_status.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/operations/saga.hpp"

#include <variant>

namespace troupe {

class instance;
class running_guest;
using guest_ptr = std::shared_ptr<running_guest>;

/// The step of an operation that waits for the guest's exit.
struct pending_stop {
  std::string operation;
  std::shared_ptr<const header> requestor;
  bool is_restart = false;
  bool keeps_ephemeral = false;
  bool ends_by_kill = false;                       // if the guest does not exit in time; otherwise the stop fails
  std::optional<outcome<step_result>> result = {}; // set when the instance leaves the state with this stop
};

// The states, each with the data that only it has. records/instance_lifecycle.hpp lists the transitions.

struct stopped_state {};

struct starting_state {
  bool has_forced_stop = false; // a forced stop waits for the end of the start
};

struct running_state {
  guest_ptr guest;
  instance_state phase = instance_state::RUNNING; // or FREEZING, FROZEN, THAWING
};

struct stopping_state {
  guest_ptr guest;
  std::shared_ptr<pending_stop> stop; // null: the VM has migrated, and nobody waits for QEMU's exit
  bool is_killed = false;
};

/// A step could not be undone, so the host may have more of the instance than is recorded.
struct error_state {
  guest_ptr guest; // null: no processes are known
  std::string reason;
};

/// The state of an instance. Everybody may read it, and only `lifecycle` and `freezer` change it.
class state_machine {
public:
  explicit state_machine(instance& owner) : me_{owner} {}

  instance_state now() const;
  bool is(instance_state state) const { return now() == state; }
  bool is_down() const { return troupe::is_down(now()); }
  /// Null: the instance has no processes, or its start has not finished.
  guest_ptr guest() const;
  /// Null: no stop waits.
  std::shared_ptr<pending_stop> stop() const;
  /// Whether the guest was sent SIGKILL.
  bool is_killed() const;
  bool has_waiting_forced_stop() const;

  /// Whether that operation has begun the last start, freeze or unfreeze. After a restart of the actor, any may have.
  bool may_be_changed_by(const std::string& operation) const { return changed_by_.empty() || changed_by_ == operation; }
  /// The refusal for a change that the current state does not allow.
  outcome<void> check_allows(trigger change) const;

  /// For a fiber. `is_ready` is checked after each transition and each `notify`. False: the time is over.
  bool wait_until(const std::function<bool()>& is_ready, std::optional<std::chrono::nanoseconds> timeout = {});
  void notify() { changed_.note_change(); }

private:
  friend class lifecycle;
  friend class freezer;
  using state = std::variant<stopped_state, starting_state, running_state, stopping_state, error_state>;

  /// The only way to another state. It updates the status, adds the event, and stops observing a guest that is left.
  void enter(trigger change, state next);
  /// The first state of the actor. `recorded` is that of the stored status.
  void recover(instance_state recorded, state found);
  void record_transition(instance_state from);

  instance& me_;
  state state_;
  std::string changed_by_;
  change_signal changed_;
};

} // namespace troupe
