#pragma once

#include "actors/records/image_records.hpp"

namespace troupe {

/// The alias as clients see it: with the type of its image, which its record does not have.
message<schema::ImageAliasEntry> shown_alias(const snapshot& records, std::string_view project,
                                             schema::ImageAliasEntry::Reader alias);

} // namespace troupe
