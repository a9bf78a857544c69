#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <vector>

namespace troupe {

/// Returns a detached FUSE mount that shows the disk as pieces (disk_pieces.hpp). A child process serves it until the
/// mount is gone, and keeps descriptor 2 open until it has closed the disk.
///
/// With `digests`, one for each piece, it is read-only. A piece's modification time is derived from its digest, so
/// restic reads only pieces whose content differs from the previous backup. The digest 0 stands for zeros.
/// Without them it is empty, and what is written to a piece goes to the disk, which must read as zeros.
outcome<unique_fd> mount_pieces(const unique_fd& disk, std::vector<uint64_t> digests);

} // namespace troupe
