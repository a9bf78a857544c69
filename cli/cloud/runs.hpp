#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> cloud_commands() noexcept;

// run_setup.cpp
outcome<void> run_cloud_init(const invocation& call);
outcome<void> run_cloud_join(const invocation& call);
outcome<void> run_cloud_add(const invocation& call);
// run_change.cpp
outcome<void> run_cloud_undo(const invocation& call);
outcome<void> run_cloud_remove(const invocation& call);
outcome<void> run_cloud_disk_add(const invocation& call);
outcome<void> run_cloud_disk_remove(const invocation& call);
outcome<void> run_cloud_maintenance_enter(const invocation& call);
outcome<void> run_cloud_maintenance_exit(const invocation& call);
outcome<void> run_cloud_upgrade(const invocation& call);
outcome<void> run_cloud_shutdown(const invocation& call);
outcome<void> run_cloud_start(const invocation& call);
outcome<void> run_cloud_disk_replace(const invocation& call);
outcome<void> run_cloud_reboot(const invocation& call);
outcome<void> run_cloud_recover(const invocation& call);
outcome<void> run_cloud_service_add(const invocation& call);
outcome<void> run_cloud_pool(const invocation& call);
// run_status.cpp
outcome<void> run_cloud_status(const invocation& call);

} // namespace troupe
