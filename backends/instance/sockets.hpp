#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"
#include "runtime/base/io.hpp"

#include <string>
#include <string_view>
#include <sys/types.h>

namespace troupe {

/// To a socket by its path, which may be longer than the kernel takes; never waits. Empty: errno says why.
unique_fd connect_to_path(const std::string& path);

/// One sendmsg of `bytes`, with a descriptor beside the first byte unless `fd` is negative. How many bytes went, or -1
/// and errno. `flags`: MSG_DONTWAIT and the like.
ssize_t send_with(int socket, std::string_view bytes, int fd, int flags = 0);

} // namespace troupe
