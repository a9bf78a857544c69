#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"
#include "runtime/base/truncation.hpp"

#include <memory>
#include <string>
#include <vector>

namespace troupe {

/// A disk or a file, which is read in the blocks of the protocol.
class block_source : public byte_source {
public:
  /// Marks the blocks that may have changed since the last call. False: that is not known, and all were marked.
  virtual bool mark_changes(std::vector<bool>&) { return true; }
};
using block_source_ptr = std::unique_ptr<block_source>;

/// A range of a regular file. `name` is for errors.
block_source_ptr file_blocks(unique_fd file, std::string name, uint64_t offset, uint64_t size);
/// A block device that may be in use. Writes to it are traced from now on. `name` is the kernel's: "sda".
outcome<block_source_ptr> device_blocks(const std::string& name);
/// A disk image in any format that qemu-img reads, or one that is a range of an archive. Refuses an image that names
/// files outside of its directory, or is truncated.
outcome<block_source_ptr> image_blocks(const std::string& path, uint64_t offset = 0, uint64_t size = 0);

} // namespace troupe
