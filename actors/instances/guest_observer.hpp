#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

/// Follows the addresses and the OOM kills of the running guest from now on, until `instance_data::observer` is reset.
/// The kernel or the VM's agent notifies us. Only a VM without Troupe's agent is sampled.
void observe_guest(const instance_ptr& me);
/// After `observe_guest`: the OOM kills in the agent's first report are from before the migration or stateful stop.
void note_resumed_guest(const instance_ptr& me);
/// Something may have changed without a notification, as when an agent has started.
void look_at_guest(const instance_ptr& me);
bool has_just_seen_oom_kill(const instance_data& me);

} // namespace troupe
