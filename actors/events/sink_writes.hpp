#pragma once

#include "actors/events/subscription.hpp"
#include "backends/sink/sink_writer.hpp"

// The blocking calls of a sink to its writer.
namespace troupe {

sink_progress write_records(sink_writer& writer, std::span<const sink_record> records);
sink_progress write_all(sink_writer& writer, const std::vector<delivery>& batch);

/// For an event that fails repeatedly, and the one after it. If the receiver takes only the second, the first counts
/// as refused. The second is sent again later, in its order.
sink_progress write_and_compare(sink_writer& writer, const std::vector<delivery>& two);

} // namespace troupe
