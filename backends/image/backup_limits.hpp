#pragma once

#include <cstdint>

namespace troupe {

/// Of a backup's index.yaml, backup.yaml and optimized_header.yaml, which grow with its snapshots.
inline constexpr uint64_t backup_yaml_bytes_max = 64 << 20;

} // namespace troupe
