#pragma once

#include "messages/error.hpp"

namespace troupe {

/// A disk or a file.
class byte_source {
public:
  virtual ~byte_source() = default;
  virtual uint64_t size() const = 0;
  /// Valid until the next call. Empty: the range is all zeros.
  virtual outcome<std::string_view> read(uint64_t offset, size_t bytes) = 0;
};

// QEMU reads zeros beyond the end of an image's file, so a truncated image seems complete. `name` is for errors.

tl::unexpected<error> truncation_error(const std::string& name, uint64_t size, uint64_t needed);

/// `corrupt` if the tables or blocks of a qcow2, VMDK, VDI or VHDX file end after the file. QEMU checks a VHD itself.
outcome<void> check_image_tables(byte_source& file, const std::string& name);

/// `invalid` if the image has only a part of its disk, or the changes to another image.
outcome<void> check_image_is_whole(byte_source& file, const std::string& name);

/// `corrupt` if a partition, or an ext4 file system on the whole disk, ends after the disk.
outcome<void> check_disk_layout(byte_source& disk, const std::string& name);

} // namespace troupe
