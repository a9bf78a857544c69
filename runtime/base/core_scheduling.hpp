#pragma once

#include <cstdint>
#include <sys/prctl.h>

namespace troupe {

/// Whether the CPUs have SMT, and the kernel can keep the processes of different instances off the threads of one core.
inline bool has_core_scheduling() {
  uint64_t cookie = 0;
  return ::prctl(PR_SCHED_CORE, PR_SCHED_CORE_GET, 0, PR_SCHED_CORE_SCOPE_THREAD, &cookie) == 0;
}

} // namespace troupe
