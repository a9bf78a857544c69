#pragma once

#include "actors/records/records.hpp"
#include "backends/sink/sink_writer.hpp"
#include "messages/event.capnp.h"

namespace troupe {

// What mail and chat sinks tell people.

/// The subjects of such a sink without a filter.
std::vector<std::string> trouble_subjects();
/// Of the events with those subjects: not a failed request, which its client has seen, and nothing that another event
/// reports too.
bool is_trouble(const snapshot& records, schema::Event::Reader event);
/// Gives each record its `detail`.
void add_notices(const snapshot& records, std::span<sink_record> events);

} // namespace troupe
