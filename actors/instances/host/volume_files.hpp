#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

/// Whether the names in a request for files are those of a volume: pool, type and name. An instance has one name.
inline bool names_a_volume(const std::vector<std::string>& names) { return names.size() == 3; }

/// The key for `keyed_work` in the files of that instance or volume.
std::string file_work_key(const header& head, const std::vector<std::string>& names);

/// Prepares a custom volume for the file service of containers. The result's `visit` keeps the volume mounted and
/// pinned. fault::busy: an operation replaces or moves the volume, or needs it unchanged. Blocks.
outcome<located_root> locate_volume_files(const services& with, const header& head,
                                          const std::vector<std::string>& names, file_access access);

} // namespace troupe
