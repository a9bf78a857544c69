#pragma once

#include <cstdint>

namespace troupe {

enum class pool_content : uint8_t {
  volumes,      // of instances, images and users
  file_systems, // custom volumes of that content type only
  buckets,
};

} // namespace troupe
