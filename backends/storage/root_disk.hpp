#pragma once

#include "backends/cancel_token.hpp"
#include "messages/error.hpp"
#include "messages/file_cow.hpp"
#include "messages/unique_fd.hpp"

#include <cstdint>
#include <string>

namespace troupe {

// The disk of a virtual machine, or a custom volume that is a disk. On dir and btrfs it is the raw, sparse file
// `root.img` in its volume; on other drivers it is a block device. Guests reach what the disk holds, never its name.

inline constexpr const char* root_disk_name = "root.img";

/// An empty one, in the open directory of a volume that has none; open for writing.
outcome<unique_fd> make_root_disk(int directory);
bool has_root_disk(const std::string& volume) noexcept;

/// Of an open file or block device, in bytes.
outcome<uint64_t> disk_size(const unique_fd& disk);
/// Writes at that offset of a disk that reads as zeros, and skips blocks of zeros.
outcome<void> write_nonzero(int target, std::string_view data, uint64_t at);
/// Copies into a disk that reads as zeros and is large enough. Zeros are not written.
outcome<void> copy_disk(const unique_fd& source, const unique_fd& target, const cancel_token* stop = nullptr);

// Of a disk by its own path, as the volume is lent (`root_mount::disk`):

/// What the machine sees, in bytes.
outcome<uint64_t> root_disk_size(const std::string& path);
/// To read from: nobody writes to it as long as this is open (QEMU heeds that). wrong_state: a machine does. `still`
/// false: it may.
outcome<unique_fd> open_disk_at_rest(const std::string& path, bool still = true);
/// Makes it that large, rounded up to whole sectors; 0: it stays as it is. `invalid` where it would shrink.
outcome<void> grow_root_disk(const std::string& path, uint64_t bytes);

} // namespace troupe
