#pragma once

#include <cstdint>
#include <sys/types.h>

namespace troupe {

/// What the present processes of a process group have done since their start.
struct group_activity {
  int64_t bytes = 0; // read and written, also on sockets
  int64_t ticks = 0; // of CPU time
};
group_activity activity_of_group(pid_t group);

} // namespace troupe
