#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_launch(const invocation& call);
outcome<void> run_create(const invocation& call);
outcome<void> run_list(const invocation& call);
outcome<void> run_instance_info(const invocation& call);
outcome<void> run_start(const invocation& call);
outcome<void> run_stop(const invocation& call);
outcome<void> run_restart(const invocation& call);
outcome<void> run_pause(const invocation& call);
outcome<void> run_resume(const invocation& call);
outcome<void> run_delete(const invocation& call);
outcome<void> run_wait(const invocation& call);
outcome<void> run_exec(const invocation& call);
outcome<void> run_shell(const invocation& call);
outcome<void> run_console(const invocation& call);
outcome<void> run_logs(const invocation& call);
outcome<void> run_file_pull(const invocation& call);
outcome<void> run_file_push(const invocation& call);
outcome<void> run_file_edit(const invocation& call);
outcome<void> run_file_delete(const invocation& call);
outcome<void> run_file_mount(const invocation& call);
outcome<void> run_file_sftp(const invocation& call);
outcome<void> run_volume_file_push(const invocation& call);
outcome<void> run_publish(const invocation& call);
outcome<void> run_rebuild(const invocation& call);
outcome<void> run_update(const invocation& call);
outcome<void> run_top(const invocation& call);
outcome<void> run_snapshot_create(const invocation& call);
outcome<void> run_snapshot_list(const invocation& call);
outcome<void> run_snapshot_delete(const invocation& call);
outcome<void> run_snapshot_rename(const invocation& call);
outcome<void> run_restore(const invocation& call);
outcome<void> run_copy(const invocation& call);
outcome<void> run_move(const invocation& call);
outcome<void> run_rename(const invocation& call);
outcome<void> run_retention_show(const invocation& call);
outcome<void> run_retention_apply(const invocation& call);

/// `storage volume file`, which shares its options and its code with `file`.
std::span<const command> volume_file_commands() noexcept;

} // namespace troupe
