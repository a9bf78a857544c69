#pragma once

#include "backends/storage/takeover/foreign_pool.hpp"

namespace troupe {

// The pools `dir` and `btrfs`, whose volumes are renamed between LXD's directories and those of `pool_layout`.

outcome<void> adopt_directories(const pool_place& place, const foreign_pool& pool);
outcome<void> return_directories(const pool_place& place, const foreign_pool& pool);

/// Succeeds if it was done before. Never replaces anything.
outcome<void> move_durably(const std::string& from, const std::string& to);

} // namespace troupe
