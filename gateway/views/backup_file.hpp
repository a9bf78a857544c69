#pragma once

#include "actors/instances/plans/instance_import.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_import.hpp"

namespace troupe {

/// What a spooled file says of itself, ready to be imported. Blocks: reads the file up to its index.
outcome<import_backup> read_import(unique_fd file, std::shared_ptr<const header> head);
/// The same of a custom volume, which is to be in that pool; `name` empty: as the backup says.
outcome<import_volume_backup> read_volume_import(unique_fd file, std::shared_ptr<const header> head, std::string pool,
                                                 std::string name);

} // namespace troupe
