#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// The conditions of a guest in its status, and their events. In the instance's actor.

using conditions_builder = schema::InstanceConditions::Builder;
using guest_addresses = std::set<std::pair<std::string, std::string>>; // interface, address

/// These change the status in memory. The events go with its next commit.
void change_conditions(const instance_ptr& me, const std::function<void(conditions_builder)>& change);
void add_condition_event(const instance_ptr& me, std::string_view action, const config_map& context = {});
/// These two return the number of their events.
size_t set_addresses(const instance_ptr& me, const guest_addresses& now);
size_t set_oom_kills(const instance_ptr& me, uint64_t total, bool were_reported = false);
/// Commits the status, after the operation that holds an older copy of it has ended.
void store_conditions(const instance_ptr& me);

/// At a start. `config`: the expanded one that it has started with.
void note_boot_config(const instance_ptr& me, const config_map& config);
/// For a new init process: forgets the health and the OOM kills of the former one, and observes the guest.
void renew_conditions(const instance_ptr& me, const config_map& config);
config_map expanded_config_of(const instance_data& me);
/// Brings the probes and the pending restart of a running instance in line with its record.
void follow_conditions(const instance_ptr& me);

/// At the end of its processes, before the host is cleared. Returns the context of its events.
config_map end_conditions(const instance_ptr& me, bool was_asked);
/// Commits the status with instance-shutdown, and with instance-crashed unless the end was clean.
void record_exit(const instance_ptr& me, const config_map& context);

} // namespace troupe
