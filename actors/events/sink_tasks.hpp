#pragma once

#include "actors/events/sink.hpp"
#include "actors/events/sinks.hpp"
#include "actors/operations/operations.hpp"

namespace troupe {

write put_dead_letter(const std::string& sink, const delivery& refused, const error& why, unsigned attempts);

/// Begins the operation of a test message, or of sending the dead letters again. In the SINKS actor.
void begin_sink_task(caf::event_based_actor* self, services& with, const run_sink_task& request,
                     const std::shared_ptr<sink_writer>& writer, const sure_promise& promise);

} // namespace troupe
