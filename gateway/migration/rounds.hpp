#pragma once

#include "backends/instance/root_mount.hpp"
#include "gateway/migration/rsync_session.hpp"

namespace troupe {

// A running container is sent in rounds of rsync into one volume, and is stopped before the last. Each round begins
// with a part that says whether it is the last, and which files have changed since the round before. Both calls block.

/// Calls `stop` when more rounds would not make the last one shorter. `first_options`: of rsync, for the first round.
outcome<void> send_rounds(const root_mount& volume, rsync_session session,
                          const std::vector<std::string>& first_options, message_channel& over,
                          const std::function<outcome<void>()>& stop);
outcome<void> receive_rounds(const std::string& directory, rsync_session session,
                             const std::vector<std::string>& first_options, message_channel& over);

} // namespace troupe
