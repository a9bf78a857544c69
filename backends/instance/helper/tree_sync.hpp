#pragma once

#include "runtime/base/sftp_packet.hpp"

namespace troupe::files {

/// Answers one request of the extension in runtime/base/sync_protocol.hpp. The arguments are those of `serve_sftp`.
/// Changes the working directory. It creates no device nodes.
sftp::writer answer_tree_sync(uint32_t id, sftp::reader& in, int root, int proc_self_fd, uint32_t ids);

} // namespace troupe::files
