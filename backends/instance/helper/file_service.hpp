#pragma once

#include "messages/error.hpp"
#include "messages/helper.capnp.h"
#include "messages/unique_fd.hpp"

namespace troupe::files {

/// An instance's tree, opened by a process that sees the instance's own IDs in it.
struct opened_root {
  unique_fd directory, proc; // proc: see reopen
  uint32_t ids = 0;          // how many the instance has; 0: all
  bool distant = false;      // who is at the other end of the socket takes no descriptors, only bytes
};

/// Does one job for who is at the other end of `socket`, and sends its answers; what is returned as an error was not
/// sent. Blocks for as long as the files do.
outcome<void> serve_file(int socket, const opened_root& root, schema::FileJob::Reader request);

/// A pidfd of the caller, for who must know when its mounts have gone.
unique_fd own_process();

} // namespace troupe::files
