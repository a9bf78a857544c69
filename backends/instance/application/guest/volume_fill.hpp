#pragma once

#include "messages/error.hpp"

#include <string>

namespace troupe::launch {

/// If the volume at `path` is empty, it gets the files, owner and mode that the image has there. An interrupted call is
/// completed by the next one, also in another container.
outcome<void> fill_empty_volume(const std::string& path);

} // namespace troupe::launch
