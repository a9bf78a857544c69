#pragma once

#include "actors/records/records.hpp"
#include "backends/sink/sink_writer.hpp"

namespace troupe {

/// The spans of a finished operation and its steps, as a list in OTLP's JSON. Their IDs derive from the operation's, so
/// all members of a cluster agree on them. Any other event, such as a gap, is one span without duration.
std::string spans_of(const snapshot& records, const sink_record& event);

} // namespace troupe
