#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/volume_records.hpp"
#include "backends/image/image_store.hpp"

namespace troupe {

// The files of images and of backups are stored in the directories `images` and `backups`: of the state directory, or
// of the custom volume that a server key names. That volume's record has the key as `serverKey`, so that every cluster
// member sees the use, and a concurrent change of the volume conflicts with a change of the key.

inline constexpr std::string_view images_volume_key = "storage.images_volume",
                                  backups_volume_key = "storage.backups_volume";

/// The directory of that key. fault::unavailable if its volume cannot be reached: it is never taken for empty. Blocks.
outcome<files_directory> locate_files(const services& with, std::string_view key);

/// Adds the steps and writes that move the files of the keys which differ between the two server configs.
outcome<void> plan_file_moves(saga& plan, const snapshot& records, const config_map& before, const config_map& after);

/// The step "files.copy" fills the new directory, and its undo empties it. "files.drop" empties the old one after the
/// commit. Operations that write files are excluded by pins meanwhile. These calls block.
outcome<void> do_files_step(const services& with, const std::string& operation, const saga_step& step);
outcome<void> undo_files_step(const services& with, const std::string& operation, const saga_step& step);

} // namespace troupe
