#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/volume_records.hpp"

namespace troupe {

/// Where a pool lies, as its completed config says.
struct pool_site {
  std::string name;
  config_map config;
};
/// Whether two pools would be one: in the same file system of their own, or in the same folder.
bool is_same_pool(const services& with, const pool_site& a, const pool_site& b);
/// `already_exists`: a pool has a record that lies there, whatever its name.
outcome<void> check_site(const services& with, const pool_site& found);

/// What `table::image_volumes` has of an image that is unpacked in the pool.
volume_record image_volume_record(const snapshot& records, const std::string& pool, const std::string& fingerprint);

/// The file that marks a pool on its way from or to LXD. While it exists, a deletion removes only records, and no image
/// volume is swept.
std::string release_mark(const services& with, std::string_view pool);
bool is_released(const services& with, std::string_view pool);

} // namespace troupe
