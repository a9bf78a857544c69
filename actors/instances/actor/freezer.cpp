#include "actors/instances/actor/freezer.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/launch.hpp"
#include "actors/instances/host/state_file.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/warnings.hpp"

namespace troupe {
namespace {

constexpr warning_kind vm_cannot_continue{"Virtual machine cannot go on", schema::Warning::Severity::HIGH};

} // namespace

void freezer::advance(trigger change) {
  const auto* running = std::get_if<running_state>(&me_.state.state_);
  const auto phase = next(me_.state.now(), change);
  if (running == nullptr || !phase) return;
  ++pause_count_;
  me_.state.enter(change, running_state{running->guest, *phase});
}

bool freezer::is_awake() const {
  return me_.state.is(instance_state::RUNNING) && holders_.empty() && !container_hold_.is_locked();
}

outcome<void> freezer::set_frozen(bool is_frozen) const {
  return me_.blocking([&driver = me_.driver(), key = me_.key(), is_frozen] {
    return is_frozen ? driver.freeze(key) : driver.unfreeze(key);
  });
}

outcome<step_result> freezer::freeze(const std::string& operation, const header& requestor) {
  return change(operation, requestor, true);
}

outcome<step_result> freezer::thaw(const std::string& operation, const header& requestor) {
  return change(operation, requestor, false);
}

outcome<step_result> freezer::change(const std::string& operation, const header& requestor, bool freezes) {
  const auto begin = freezes ? trigger::freeze : trigger::thaw;
  TRY(me_.state.check_allows(begin));
  const auto guest = me_.state.guest();
  advance(begin);
  me_.state.changed_by_ = operation;

  const auto done = set_frozen(freezes);
  if (me_.state.guest() != guest) return me_.refuse(fault::wrong_state, "The instance is not running");
  if (!done) {
    advance(trigger::failed);
    return tl::unexpected{done.error()};
  }
  advance(freezes ? trigger::frozen : trigger::thawed);
  if (!freezes) me_.move_guard.note_thaw();
  me_.status.add_event(me_.event(requestor, freezes ? "instance-paused" : "instance-resumed"));
  return me_.status.hand_to(operation);
}

outcome<void> freezer::undo(const std::string& operation, instance_state former) {
  const bool refreezes = former == instance_state::FROZEN;
  const auto guest = me_.state.guest();
  // A step that was refused is undone too. The state then belongs to another operation, and must stay.
  if (!me_.state.may_be_changed_by(operation) || me_.state.is(instance_state::STOPPING)) return {};

  auto undone = guest ? set_frozen(refreezes) : outcome<void>{};
  if (me_.state.guest() != guest) return {};
  if (!undone) {
    me_.lifecycle.enter_error(undone.error());
    return undone;
  }

  const auto change = refreezes ? trigger::frozen : trigger::resumed;
  if (!me_.state.is(instance_state::ERROR))
    advance(change);
  else if (guest)
    me_.state.enter(change, running_state{guest, former});
  else
    me_.state.enter(trigger::exited, stopped_state{});
  return {};
}

outcome<step_result> freezer::save_vm(const std::string& operation) {
  TRY(me_.state.check_allows(trigger::freeze));
  const auto config = me_.state.guest()->devices->live().config;
  advance(trigger::freeze);

  const auto root = TRY(me_.mount_root(me_.pool()));
  TRY(me_.blocking([&, vm = me_.ref()] { return save_vm_state(vm, root, config); }));
  advance(trigger::frozen);
  return me_.status.hand_to(operation);
}

outcome<void> freezer::resume_vm() {
  if (!me_.spec()) return me_.refuse(fault::not_found, "Instance not found");
  const auto root = TRY(me_.mount_root(me_.pool()));
  TRY(me_.blocking([&root, vm = me_.ref()]() -> outcome<void> {
    TRY(unfreeze_if_present(vm));
    remove_vm_state(root); // the disk changes from now on
    return {};
  }));
  advance(trigger::resumed);
  return {};
}

outcome<step_result> freezer::wake_vm(const std::string& operation, bool has_arrived) {
  // A migrated VM is usually resumed before this step of its saga. It may have been paused or saved again since.
  if (has_arrived && !me_.state.may_be_changed_by(operation)) return step_result{};
  TRY(resume_vm());
  me_.state.changed_by_ = operation;
  return me_.status.hand_to(operation);
}

void freezer::handle_vm_pause() {
  const auto guest = me_.state.guest();
  if (!me_.state.is(instance_state::RUNNING)) return;
  const auto found = me_.blocking([&driver = me_.driver(), key = me_.key()] { return driver.find(key); });
  if (!found || !*found || (*found)->halted.empty()) return;
  if (me_.state.guest() != guest || !next(me_.state.now(), trigger::frozen)) return;

  const auto& reason = (*found)->halted;
  advance(trigger::frozen);
  me_.status.add_event(me_.event("instance-paused", {{"reason", reason}}));
  me_.status.commit();
  me_.raise_warning(vm_cannot_continue, reason);
}

void freezer::handle_vm_resume() const { me_.resolve_warning(vm_cannot_continue); }

} // namespace troupe
