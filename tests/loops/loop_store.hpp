#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

inline constexpr storage_traits loop_traits{.name = "loops", .mounts = true};

/// A managed driver for tests, on any kernel. Each part is a sparse file in DISKS/POOL, and is attached as a loop
/// device. So volumes are block devices, as on LVM. A clone is a copy of the file.
std::unique_ptr<storage_driver> make_loop_driver(pool_place place, config_map config);

} // namespace troupe
