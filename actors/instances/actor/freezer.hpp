#pragma once

#include "actors/instances/actor/state_machine.hpp"
#include "runtime/fiber_mutex.hpp"

#include <set>

namespace troupe {

/// Pauses and resumes a running guest: for a client, for a copy of its volume, or to save the state of a VM. All
/// functions that return an outcome run on a fiber.
class freezer {
public:
  explicit freezer(instance& owner) : me_{owner} {}

  // ---- freezer.cpp

  outcome<step_result> freeze(const std::string& operation, const header& requestor);
  outcome<step_result> thaw(const std::string& operation, const header& requestor);
  /// Undoes one of these two, unless another operation has changed the state since.
  outcome<void> undo(const std::string& operation, instance_state former);

  /// Pauses a VM and writes its state to its volume. After a failure, it stays paused until `resume_vm`.
  outcome<step_result> save_vm(const std::string& operation);
  /// Resumes a VM, if it exists, and removes its saved state.
  outcome<void> resume_vm();
  /// The same as a step, which commits the new state.
  outcome<step_result> wake_vm(const std::string& operation, bool has_arrived);
  /// QEMU has paused the VM. If no request was the reason, the instance becomes frozen, with a warning.
  void handle_vm_pause();
  void handle_vm_resume() const;

  // ---- copy_holds.cpp

  /// Keeps the guest from changing its disks until that operation releases them. With `pauses`, a VM is paused;
  /// otherwise its agent holds back its writes. A container is always frozen, but its state stays Running, so that
  /// clients notice only a delay.
  outcome<void> hold(const std::string& operation, bool pauses);
  outcome<void> release(const std::string& operation, bool pauses);
  bool is_held_for_copy() const { return !holders_.empty(); }
  /// Waits while a container is frozen for copies.
  outcome<void> await_copies();

  /// Whether the guest runs and is not paused in any way.
  bool is_awake() const;
  /// Grows with each pause, so that a caller can tell whether there was one while it waited.
  uint64_t pause_count() const { return pause_count_; }

private:
  outcome<step_result> change(const std::string& operation, const header& requestor, bool freezes);
  outcome<void> set_frozen(bool is_frozen) const;
  /// Applies the trigger if the guest runs, and its current phase has such a transition.
  void advance(trigger change);

  outcome<void> hold_container(const std::string& operation);
  outcome<void> release_container(const std::string& operation);
  outcome<void> hold_vm(const std::string& operation, bool pauses);
  outcome<void> release_vm(const std::string& operation, bool pauses);

  instance& me_;
  std::set<std::string> holders_; // the operations for whose copies the guest is paused
  fiber_mutex container_hold_;    // locked while a container is being frozen or thawed for them
  size_t waiting_requests_ = 0;
  uint64_t pause_count_ = 0;
};

} // namespace troupe
