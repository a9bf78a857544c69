#pragma once

#include "cli/resources/kinds.hpp"

namespace troupe {

std::span<const command> cluster_commands() noexcept;

// run_setup.cpp
outcome<void> run_cluster_enable(const invocation& call);
outcome<void> run_cluster_join(const invocation& call);
outcome<void> run_cluster_update_certificate(const invocation& call);

// run_tokens.cpp
outcome<void> run_cluster_add(const invocation& call);
outcome<void> run_cluster_list_tokens(const invocation& call);
outcome<void> run_cluster_revoke_token(const invocation& call);

// run_members.cpp
outcome<void> run_cluster_list(const invocation& call);
outcome<void> show_member_state(const resource& member, const invocation& call);
outcome<void> rename_member(const resource& member, const invocation& call);
outcome<void> remove_member(const resource& member, const invocation& call);
outcome<void> evacuate_member(const resource& member, const invocation& call);
outcome<void> restore_member(const resource& member, const invocation& call);
outcome<void> fail_over_member(const resource& member, const invocation& call);
outcome<void> run_cluster_set_address(const invocation& call);

// run_backup.cpp
outcome<void> run_cluster_backup(const invocation& call);
outcome<void> run_cluster_restore(const invocation& call);

// run_groups.cpp
outcome<void> create_member_group(const resource& group, const invocation& call);
outcome<void> add_to_groups(const resource& member, const invocation& call);
outcome<void> remove_from_groups(const resource& member, const invocation& call);
outcome<void> assign_groups(const resource& member, const invocation& call);
outcome<void> add_roles(const resource& member, const invocation& call);
outcome<void> remove_roles(const resource& member, const invocation& call);

outcome<void> run_cluster_form(const invocation& call);
outcome<void> run_cluster_health(const invocation& call);
outcome<void> run_cluster_what_if(const invocation& call);
outcome<void> run_cluster_rebalance(const invocation& call);
outcome<void> run_cluster_recover(const invocation& call);
outcome<void> run_placement_explain(const invocation& call);

} // namespace troupe
