#pragma once

#include <cstdint>

namespace troupe {

struct id_range {
  uint32_t host = 0; // first id on the host
  uint32_t size = 0; // 0: privileged, ids are the host's own
};

} // namespace troupe
