#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// How many bytes the pool lacks of the space that the trash leaves free: a tenth, and at most 10 GiB.
uint64_t missing_reserve(const pool_space& space);

/// fault::wrong_state if a new entry would be deleted at once. Blocks.
outcome<void> check_trash_room(storage_driver& driver);

} // namespace troupe
