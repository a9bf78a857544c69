#pragma once

#include "backends/backup/partitions.hpp"
#include "messages/error.hpp"

namespace troupe {

/// Writes a file of an ext2, ext3 or ext4 file system to stdout, or a directory as a tar archive. With `lists`, it
/// writes the entries that stored_files.cpp reads. The path is on the partition that has /etc, unless it starts with
/// another's number and a colon.
outcome<void> print_from_disk(const disk_bytes_reader& disk, const std::string& path, bool lists);

} // namespace troupe
