#pragma once

#include "actors/instances/instance.hpp"
#include "backends/instance/machine_states.hpp"

namespace troupe {

// A running virtual machine's state (its memory and devices) on the disk: a file of its volume, which is whole if it is
// there. The record says whether it counts (`InstanceSpec.stateful`): the guest has not run since. A file that the
// record knows nothing of is removed by the next start.

/// `wrong_state`, `invalid`: this instance's state cannot be saved now.
outcome<void> check_savable(const instance_data& me, schema::InstanceSpec::Reader is);

/// Makes `plan` a stop whose state is kept.
outcome<void> plan_stateful_stop(const instance_data& me, saga& plan);

/// The state that a boot begins with, or nothing. Without `wanted` there is none afterwards. not_found: it is gone.
outcome<unique_fd> take_state(const root_mount& root, bool wanted);
/// Who has begun in another machine's state goes on as itself, or not at all. From now on there is no state: the disk
/// would not fit. not_found: it has to boot.
outcome<void> become_itself(machine_states& states, const boot_plan& plan, const unique_fd& state);
/// The record forgets a state that cannot be had any more.
void forget_state(const instance_ptr& me);

/// The step "instance.save": the guest stands still, and its state is on the disk.
void save_machine(const instance_ptr& me, step_promise promise);
/// Undoes it, and is the step "instance.wake": it goes on, if it is there, and the file goes. `then` comes in the
/// actor.
void wake_machine(const instance_ptr& me, std::function<void(outcome<void>)> then);

/// A running instance whose volume is copied.
struct copied_machine {
  std::string project, name;
  bool at_once = false; // its pool takes snapshots in an instant
  bool is_vm = true;
};
/// nullopt: the volume is at rest as it is. wrong_state: it is about to change that.
outcome<std::optional<copied_machine>> find_copied(const snapshot& records, schema::InstanceSpec::Reader is);
/// Adds the step that copies the volume. What is copied of a running machine is of one moment: its agent brings to the
/// disks what was written and holds the rest; where the copy takes its time, the machine stands still meanwhile.
/// A container is frozen for such a copy, which would otherwise miss the files that are renamed during it.
void copy_at_rest(saga& plan, const std::optional<copied_machine>& from, saga_step copy);

/// Step "instance.hold", and its end: the step "instance.release", or undoing it. `still`: the machine as a whole.
void hold_disks(const instance_ptr& me, const std::string& operation, bool still, step_promise promise);
void release_disks(const instance_ptr& me, const std::string& operation, bool still,
                   std::function<void(outcome<void>)> then);

} // namespace troupe
