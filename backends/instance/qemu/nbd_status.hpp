#pragma once

#include "backends/instance/disk_changes.hpp"

namespace troupe::qemu {

/// Asks the NBD server at the socket for the block status of a whole export, and returns the ranges that have flag 1
/// in that metadata context. The server is untrusted: its replies are bounded in size and time.
outcome<std::vector<disk_range>> read_nbd_status(const unique_fd& socket, const std::string& name,
                                                 const std::string& context);

} // namespace troupe::qemu
