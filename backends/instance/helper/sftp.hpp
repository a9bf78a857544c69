#pragma once

#include "messages/error.hpp"

#include <cstdint>

namespace troupe::files {

/// Serves SFTP version 3 on `socket` until the peer closes it, about the tree below the directory `root` and nothing
/// else: paths resolve inside, only regular files and directories are opened.
/// `proc_self_fd`: see reopen. `ids`: how many IDs the instance has; 0: all.
outcome<void> serve_sftp(int socket, int root, int proc_self_fd, uint32_t ids);

} // namespace troupe::files
