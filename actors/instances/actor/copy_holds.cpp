#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/launch.hpp"
#include "backends/instance/machine_states.hpp"

// The pauses of a guest while operations copy its volume. Several copies can share one pause.

namespace troupe {
namespace {

constexpr size_t waiting_requests_max = 64;

// Without an agent, the copy is what a power cut would leave, and file systems recover from that.
void log_unless_held(const instance_ref& vm, const char* until, const outcome<void>& held) {
  if (!held) log().info("Instance {}: its disks were not frozen {}: {}", vm.id(), until, held.error().message);
}

} // namespace

outcome<void> freezer::hold(const std::string& operation, bool pauses) {
  return me_.is_vm() ? hold_vm(operation, pauses) : hold_container(operation);
}

outcome<void> freezer::release(const std::string& operation, bool pauses) {
  return me_.is_vm() ? release_vm(operation, pauses) : release_container(operation);
}

outcome<void> freezer::await_copies() {
  const auto is_free = [this] {
    return me_.is_vm() || me_.state.is_down() || (holders_.empty() && !container_hold_.is_locked());
  };
  if (is_free()) return {};
  if (waiting_requests_ >= waiting_requests_max)
    return me_.refuse(fault::busy, "The instance is being copied, and too many requests wait for it; try again");
  ++waiting_requests_;
  me_.state.wait_until(is_free);
  --waiting_requests_;
  return {};
}

outcome<void> freezer::hold_container(const std::string& operation) {
  const auto locked = container_hold_.lock();
  me_.state.notify(); // the waiting requests look again when the lock is released
  const bool is_first = holders_.empty();
  if (is_first && !me_.state.is(instance_state::RUNNING)) return {};
  holders_.insert(operation);
  if (!is_first) return {};

  ++pause_count_;
  const auto frozen = set_frozen(true);
  return me_.state.is_down() ? outcome<void>{} : frozen; // a container that has exited is at rest too
}

// After a crash, the holders are unknown. The container is then thawed by the undo of any hold.
outcome<void> freezer::release_container(const std::string& operation) {
  const auto locked = container_hold_.lock();
  const bool has_held = holders_.erase(operation) > 0;
  const bool is_frozen_by_client =
      !has_held && !me_.state.may_be_changed_by(operation) && !me_.state.is(instance_state::RUNNING);
  outcome<void> thawed;
  if (holders_.empty() && !is_frozen_by_client) {
    thawed = me_.blocking([container = me_.ref()] { return unfreeze_if_present(container); });
    if (thawed && me_.state.is(instance_state::FROZEN)) advance(trigger::resumed); // as a new daemon has found it
  }
  me_.state.notify();
  return me_.state.is_down() ? outcome<void>{} : thawed;
}

outcome<void> freezer::hold_vm(const std::string& operation, bool pauses) {
  const bool is_pausing = pauses && me_.state.is(instance_state::RUNNING);
  if (pauses && !is_pausing && !me_.state.is(instance_state::FROZEN))
    return me_.refuse(fault::wrong_state, words_of(me_.state.now()).refusal);
  if (is_pausing) advance(trigger::freeze);
  if (is_pausing || !holders_.empty()) holders_.insert(operation); // otherwise a client has frozen it

  TRY(me_.blocking([vm = me_.ref(), pauses, is_pausing]() -> outcome<void> {
    if (!pauses || is_pausing)
      log_unless_held(vm, "for a copy", machine_states::of(vm.driver())->hold_writes(vm.key()));
    return is_pausing ? vm.driver().freeze(vm.key()) : outcome<void>{};
  }));
  if (is_pausing) advance(trigger::frozen);
  return {};
}

outcome<void> freezer::release_vm(const std::string& operation, bool pauses) {
  holders_.erase(operation);
  const bool resumes = pauses && holders_.empty() && next(me_.state.now(), trigger::resumed) && !me_.state.is_down();
  if (pauses && !resumes) return {};

  TRY(me_.blocking([vm = me_.ref(), resumes]() -> outcome<void> {
    if (resumes) TRY(unfreeze_if_present(vm));
    log_unless_held(vm, "until the end of the copy", machine_states::of(vm.driver())->release_writes(vm.key()));
    return {};
  }));
  if (resumes) advance(trigger::resumed);
  return {};
}

} // namespace troupe
