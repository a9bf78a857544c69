#pragma once

#include "actors/instances/running/exit_cause.hpp"
#include "actors/records/records.hpp"
#include "messages/instance.capnp.h"

#include <set>

// The conditions of a guest in its status, and their events. These functions change the status only in memory.

namespace troupe {

class instance;

using conditions_builder = schema::InstanceConditions::Builder;
using guest_addresses = std::set<std::pair<std::string, std::string>>; // interface, address

void edit_conditions(instance& me, const std::function<void(conditions_builder)>& change);

/// Returns the number of addresses that were added or removed.
size_t set_addresses(instance& me, const guest_addresses& current);
/// Returns whether the total has grown. `were_reported`: the events of these kills exist already.
bool set_oom_kills(instance& me, uint64_t total, bool were_reported = false);

/// Remembers the values that the guest has started with, of the keys that take effect only at a start.
void set_boot_config(instance& me, const config_map& config);
/// Compares the expanded config with those values. Returns whether the keys that wait for a restart have changed.
bool update_pending_restart(instance& me, const config_map& config);

/// Asks the driver how a container's init has ended. `had_recent_oom_kill`: one was seen just before.
exit_cause container_exit_cause(instance& me, bool had_recent_oom_kill);
/// For a guest that has exited while no actor was watching.
exit_cause unobserved_exit_cause(instance& me);
/// Replaces the conditions of the running guest by its exit.
void record_exit(instance& me, const exit_cause& cause);
/// For an exit without a stop: adds instance-shutdown, and instance-crashed unless the exit was clean.
void add_exit_events(instance& me, const exit_cause& cause);

} // namespace troupe
