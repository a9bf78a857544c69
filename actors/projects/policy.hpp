#pragma once

#include "actors/projects/project_limits.hpp"
#include "messages/error.hpp"

#include <string_view>

namespace troupe {

/// May the project hold an instance with this effective config and these effective devices? Returns what it takes of
/// the limits. The one place that knows what `restricted` means: judged is the effect (profiles applied, defaults
/// filled in), whatever request led to it and whoever asked. A key that is not marked tenant_safe, and that no rule
/// opens, is refused. fault::forbidden with one sentence that names the key and the rule; fault::invalid of use_of.
outcome<project_use> judge(const project_facts& in, schema::InstanceType type, const expansion& effective);

/// Validates the config keys and devices of a profile against the restrictions of the project that holds it. Rules
/// that depend on what else an instance has are left to `judge`.
outcome<void> check_profile_allowed(const project_facts& in, const expansion& profile);

/// For a change of a project's config: forbidden if one of its profiles was allowed before and is not afterwards.
outcome<void> check_profiles_stay_allowed(const snapshot& records, const project_facts& before,
                                          const project_facts& after);

inline constexpr std::string_view mounted_types_key = "security.syscalls.intercept.mount.allowed";
/// Apart from `judge`, because an instance of an earlier release can have that key without the permission.
outcome<void> check_mounts_allowed(const project_facts& in, const config_map& config);
/// Whether the provider's rules can be applied to all NICs.
outcome<void> check_rules_enforceable(const snapshot& records, const project_facts& in, const expansion& effective);
/// With imposed filtering, a NIC cannot choose an address to which a shared network forwards.
outcome<void> check_no_target_taken(const snapshot& records, const project_facts& in, const device_map& devices,
                                    const device_map& before);

/// Whether a project with this config has that network to use; if not, nobody who comes through the project sees it
/// either. `managed`: it is one of ours, not just a link of the host's.
bool has_network(const config_map& project_config, std::string_view network, bool managed);

/// Whether a rule or a limit can tell the two apart: devices, limits, and keys that `judge` looks at.
bool differ_by_rule(const expansion& before, const expansion& after);

/// fault::forbidden: the project is restricted and allows none, of whatever.
outcome<void> check_snapshots_allowed(const project_facts& in);
outcome<void> check_backups_allowed(const project_facts& in);
outcome<void> check_delegation_allowed(const project_facts& in);

} // namespace troupe
