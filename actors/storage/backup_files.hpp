#pragma once

#include "actors/storage/pools.hpp"
#include "backends/cancel_token.hpp"
#include "backends/download_stream.hpp"
#include "backends/image/archives.hpp"

namespace troupe {

// The files of backups, as steps ("file", "compression") and records name them. server_files.hpp says where they are
// stored. All calls block.

/// Packs the parts into the file and puts it on disk. Returns its size in bytes.
outcome<uint64_t> write_backup(const services& with, const saga_step& step, std::vector<archive_part> parts,
                               const progress_sink& progress, const cancel_token& stop);
/// Packs them into a download instead. The step then adds no record.
outcome<step_done> stream_backup(const step_act& act, const download_stream& to, std::vector<archive_part> parts,
                                 const progress_sink& progress, const cancel_token& stop);
/// Turns the saga that creates a backup into one that streams it, and stores nothing. Returns the download's reader.
outcome<std::shared_ptr<unique_fd>> stream_instead(saga& plan);
/// To read from, as it is downloaded.
outcome<unique_fd> open_backup(const services& with, std::string_view file);
/// It goes, if it is there.
outcome<void> forget_backup(const services& with, const saga_step& step);

/// A part of an archive that is a file with that in it.
archive_part text_part(std::string name, std::string content);
/// The parts that a volume is, of what the backup is of or of one of its snapshots.
outcome<void> add_volume(std::vector<archive_part>& to, storage_driver& driver, backup_kind kind,
                         std::string_view snapshot, std::string_view volume);

} // namespace troupe
