#pragma once

#include "backends/instance/qemu/machine_arguments.hpp"

namespace troupe::qemu {

/// Starts the processes that serve a fresh machine, each with nothing but a folder and a socket: one for each of the
/// plan's mounts (virtiofsd), and one that is its TPM (swtpm). They end with the machine.
outcome<void> start_servers(machine_ends& ends, const share_host& host, const boot_plan& plan);

/// What those that serve folders print, of ends that go to QEMU.
std::vector<unique_fd> outputs_of(machine_ends& ends);
/// One that could not be talked to has ended, and said why: "; virtiofsd: ...". Empty if QEMU complains of something
/// else.
std::string failed_server(std::string_view complaint, const std::vector<unique_fd>& outputs);

inline constexpr const char* tpm_program = "swtpm";
/// Shows the TPM's process, which must be idle, another directory with the same state.
outcome<void> move_tpm(const share_host& host, const tpm_plan& plan, const id_range& ids, pid_t process);

} // namespace troupe::qemu
