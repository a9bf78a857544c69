#pragma once

#include "cli/migrate/block_source.hpp"

namespace troupe {

// QEMU reads zeros beyond the end of an image's file, so a truncated image seems complete. `name` is for errors.

tl::unexpected<error> truncation_error(const std::string& name, uint64_t size, uint64_t needed);

/// `corrupt` if the tables or compressed blocks of a qcow2, VMDK or VHDX file end after the file. `qemu-img map` shows
/// neither of them.
outcome<void> check_image_tables(block_source& file, const std::string& name);

/// `corrupt` if a partition, or an ext4 file system on the whole disk, ends after the disk.
outcome<void> check_disk_layout(block_source& disk, const std::string& name);

} // namespace troupe
