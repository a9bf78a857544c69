#pragma once

#include "actors/records/records.hpp"

namespace troupe {

// An image's record as one project sees it. `project` is always the project that asks, which may inherit its images.

/// Turns a copy of the record into what clients are shown. Older records spell the architecture as the image does.
void show_image(const snapshot& records, std::string_view project, schema::ImageSpec::Builder image);

} // namespace troupe
