#pragma once

#include "backends/storage/volume_streams.hpp"
#include "gateway/migration/message_channel.hpp"

namespace troupe {

using moved_bytes = std::function<void(uint64_t bytes)>; // now and then, with what it was since the last call

/// Sends one stream as one part. Blocks.
outcome<void> send_part(message_channel& over, volume_streams& streams, const stream_request& what,
                        const moved_bytes& moved);

/// Receives one part for a volume that is not there yet. Blocks.
outcome<void> receive_part_into(stream_series& series, stream_part part, const volume_id& into,
                                const std::string& idmap, message_channel& over, const moved_bytes& moved);

/// The list that comes before ZFS streams, and that the target of a refresh answers with: names and GUIDs of snapshots.
using snapshot_guids = std::vector<std::pair<std::string, std::string>>;
outcome<void> send_guids(message_channel& over, const snapshot_guids& snapshots);
outcome<snapshot_guids> receive_guids(message_channel& over);

} // namespace troupe
