#pragma once

#include "cli/base/command.hpp"

namespace troupe {

// Commands that are more than a verb of verbs.hpp; each lives in the file of its noun (run_network.cpp, …).
outcome<void> run_config_show(const invocation& call);
outcome<void> run_config_edit(const invocation& call);
outcome<void> run_config_get(const invocation& call);
outcome<void> run_config_set(const invocation& call);
outcome<void> run_config_unset(const invocation& call);

outcome<void> run_uefi_show(const invocation& call);
outcome<void> run_uefi_edit(const invocation& call);
outcome<void> run_uefi_get(const invocation& call);
outcome<void> run_uefi_set(const invocation& call);
outcome<void> run_uefi_unset(const invocation& call);

outcome<void> run_profile_copy(const invocation& call);
outcome<void> run_profile_add(const invocation& call);
outcome<void> run_profile_remove(const invocation& call);
outcome<void> run_profile_assign(const invocation& call);

outcome<void> run_project_list(const invocation& call);
outcome<void> run_project_switch(const invocation& call);
outcome<void> run_project_info(const invocation& call);
outcome<void> run_project_shares(const invocation& call);
outcome<void> run_project_usage(const invocation& call);
outcome<void> run_project_suspend(const invocation& call);
outcome<void> run_project_resume(const invocation& call);
outcome<void> run_project_delete(const invocation& call);

outcome<void> run_network_list(const invocation& call);
outcome<void> run_network_create(const invocation& call);
outcome<void> run_network_attach(const invocation& call);
outcome<void> run_network_detach(const invocation& call);
outcome<void> run_network_attach_profile(const invocation& call);
outcome<void> run_network_detach_profile(const invocation& call);
outcome<void> run_network_leases(const invocation& call);
outcome<void> run_network_info(const invocation& call);

outcome<void> run_storage_create(const invocation& call);
outcome<void> run_storage_info(const invocation& call);

outcome<void> run_volume_list(const invocation& call);
outcome<void> run_volume_info(const invocation& call);
outcome<void> run_volume_create(const invocation& call);
outcome<void> run_volume_attach(const invocation& call);
outcome<void> run_volume_detach(const invocation& call);
outcome<void> run_volume_attach_profile(const invocation& call);
outcome<void> run_volume_detach_profile(const invocation& call);
outcome<void> run_volume_rename(const invocation& call);
outcome<void> run_volume_copy(const invocation& call);
outcome<void> run_volume_move(const invocation& call);
outcome<void> run_volume_snapshot(const invocation& call);
outcome<void> run_volume_restore(const invocation& call);
outcome<void> delete_named_volume(const resource& one, const invocation& call);

outcome<void> run_image_list(const invocation& call);
outcome<void> run_image_show(const invocation& call);
outcome<void> run_image_get_property(const invocation& call);
outcome<void> run_image_info(const invocation& call);
outcome<void> run_image_export(const invocation& call);
outcome<void> run_image_copy(const invocation& call);
outcome<void> run_image_refresh(const invocation& call);
outcome<void> run_alias_list(const invocation& call);
outcome<void> run_alias_create(const invocation& call);
outcome<void> run_image_build(const invocation& call);
outcome<void> run_image_import(const invocation& call);

} // namespace troupe
