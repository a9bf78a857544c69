#include "actors/storage/trash_room.hpp"

#include <algorithm>

namespace troupe {

uint64_t missing_reserve(const pool_space& space) {
  auto reserve = std::min(space.total / 10, uint64_t{10} << 30), free = space.total - std::min(space.used, space.total);
  return reserve - std::min(reserve, free);
}

outcome<void> check_trash_room(storage_driver& driver) {
  // Ceph has no figures for a new pool, or without its manager. No entry gives way then.
  if (auto space = driver.space(); !space || missing_reserve(*space) == 0) return {};
  return fail(
      fault::wrong_state,
      "The storage pool is too full to keep data in the trash, so nothing was deleted or overwritten; free some "
      "space, or do without the trash (see --trash, --no-trash and trash.mode)");
}

} // namespace troupe
