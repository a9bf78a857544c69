#pragma once

#include "actors/instances/plans/instance_plans.hpp"

// Plans that save the state of a running VM (host/state_file.hpp), or pause a guest while its volume is copied.

namespace troupe {

/// `wrong_state`, `invalid`: this instance's state cannot be saved now.
outcome<void> check_savable(const instance_facts& me, schema::InstanceSpec::Reader is);

/// Makes `plan` a stop whose state is kept.
outcome<void> plan_stateful_stop(const instance_facts& me, saga& plan);

/// A running instance whose volume is copied.
struct copied_machine {
  std::string project, name;
  bool at_once = false; // its pool takes snapshots in an instant
  bool is_vm = true;
};
/// nullopt: the volume is at rest as it is. wrong_state: it is about to change that.
outcome<std::optional<copied_machine>> find_copied(const snapshot& records, schema::InstanceSpec::Reader is);
/// Adds the step that copies the volume. The copy of a running VM is consistent: its agent flushes and freezes the
/// file systems. If the copy is not instant, the VM is paused during it.
/// A container is frozen for such a copy, which would otherwise miss the files that are renamed during it.
void copy_at_rest(saga& plan, const std::optional<copied_machine>& from, saga_step copy);

} // namespace troupe
