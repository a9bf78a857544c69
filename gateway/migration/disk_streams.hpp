#pragma once

#include "backends/cancel_token.hpp"
#include "gateway/migration/message_channel.hpp"

namespace troupe {

// During a live migration the stream "fs" carries the mirrors of all disks but the root disk, and the sender's reports
// of its progress. The first byte of a message is the number of its disk, and a message without more ends that disk.

inline constexpr size_t disk_streams_max = 200;

/// Joins the sockets with the channel until that is closed or `stop` is cancelled. Blocks.
void pump_disk_streams(message_channel& over, std::vector<unique_fd> disks, const cancel_token& stop,
                       const std::function<void(const std::string& key, const std::string& text)>& on_report);

/// Any thread.
void send_disk_report(const message_channel& over, const std::string& key, const std::string& text);

} // namespace troupe
