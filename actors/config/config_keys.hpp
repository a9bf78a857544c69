#pragma once

#include "actors/config/value_forms.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"

namespace troupe {

/// The table, sorted by key: every key that LXD has. Its rows are in instance_keys.cpp.
std::span<const config_key> instance_keys();
inline const config_key* find_instance_key(std::string_view key) { return find_key(instance_keys(), key); }

/// Every key known and every value well-formed, and nothing that the start would refuse. A key that LXD knows and we do
/// not build yet is `unsupported`. What `before` says as well was taken once: whether it can work is not asked again.
outcome<void> check_instance_config(const config_map& config, const config_map& before = {});
/// Device types and their options, by the classes in actors/devices/.
outcome<void> check_devices(const device_map& devices);
/// The expanded result must make sense: a root disk on an existing pool, nics on existing networks, disks of existing
/// volumes (of the project's).
outcome<void> check_expanded(const snapshot& from, const project_facts& in, schema::InstanceType type,
                             const expansion& effective);
/// May this change be made to a running instance?
outcome<void> check_running_change(const expansion& before, const expansion& after);

/// The keys of a change that a running instance sees at its next start only.
std::vector<std::string> changes_at_restart(const expansion& before, const expansion& after);

/// Server config (PUT /1.0).
outcome<void> check_server_config(const config_map& config);

} // namespace troupe
