#pragma once

#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe {

/// The process with exactly these arguments, wherever its program lies; 0: there is none. For children that outlive the
/// daemon, whose command names something that only they have. Skips the processes of containers. Reads /proc, so it
/// blocks.
pid_t find_process(const std::vector<std::string>& command);

/// Whether the process catches or blocks the signal. True if it has ended.
bool handles_signal(pid_t pid, int signal);

/// The host's boot: processes of another one are gone.
const std::string& boot_id();

} // namespace troupe
