#pragma once

#include "actors/messaging/services.hpp"
#include "backends/storage/storage_driver.hpp"

namespace troupe {

// `lxd recover` needs the file backup.yaml in an instance's volume. Troupe would let it go stale, so it is kept in the
// takeover's directory until an undo. All calls can be repeated.

outcome<void> save_description(const services& with, const volume_id& of, const std::string& directory);
outcome<void> return_description(const services& with, const volume_id& of, storage_driver& driver);

} // namespace troupe
