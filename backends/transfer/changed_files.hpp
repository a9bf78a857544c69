#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>
#include <vector>

namespace troupe {

// rsync skips a file whose size and time of modification are equal on both sides, and a guest can keep both while it
// changes the file. Comparing all contents instead would take as long as the first copy. So the sender finds the files
// whose inode or time of change, which no guest can set, differ from before, and the receiver makes them look
// different. Both trees are hostile: no link is followed.

class changed_files {
public:
  /// The paths of the regular files that have changed or appeared since the last call, each followed by a zero byte.
  /// Write back the file system first: a page that is already dirty changes through a mapping without a trace.
  outcome<std::string> find(unique_fd tree);

private:
  std::vector<size_t> unchanged_; // sorted digests of path, inode and time of change
};

/// Differs after any change of a file or directory below `volume`/`top`, which need not exist. Sockets do not count.
/// Never 0. It writes back the file system first.
outcome<uint64_t> digest_of_changes(const std::string& volume, const char* top);

/// Gives those of these files that exist a time of modification that rsync does not expect.
outcome<void> mark_as_outdated(const unique_fd& tree, std::string_view paths);

} // namespace troupe
