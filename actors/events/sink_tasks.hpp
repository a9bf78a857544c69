#pragma once

#include "actors/events/sink.hpp"
#include "actors/events/sinks.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/operations/operations.hpp"

namespace troupe {

write put_dead_letter(const std::string& sink, const delivery& refused, const error& why, unsigned attempts);

/// For a fiber of the SINKS actor: begins the operation of a test message, or of sending the dead letters again. Its
/// work continues on another fiber of that group.
outcome<operation_record> begin_sink_task(actor_fibers& fibers, services& with, const run_sink_task& request,
                                          const std::shared_ptr<sink_writer>& writer);

} // namespace troupe
