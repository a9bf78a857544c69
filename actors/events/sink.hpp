#pragma once

#include "actors/events/subscription.hpp"
#include "actors/messaging/services.hpp"
#include "actors/messaging/warnings.hpp"
#include "backends/sink/sink_writer.hpp"

namespace troupe {

/// INTERNAL, sinks -> sink: end in order. Answered when nothing is being written any more and the cursor is kept. ->
/// unit
struct stop_sink {};
/// INTERNAL, sinks -> sink. -> std::shared_ptr<sink_writer>
struct get_sink_writer {};

inline constexpr warning_kind sink_fails{"Sink cannot deliver", schema::Warning::Severity::HIGH};
inline constexpr warning_kind sink_bounces{"Recipient of a sink is refused", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind sink_has_dead_letters{"Sink has dead letters", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind sink_filter_is_dead{"Filter of a sink cannot match", schema::Warning::Severity::MODERATE};

/// The SINK actor: carries events from the log to one receiver, in order, from the cursor it keeps. At most
/// a window of events waits in it; while the receiver fails it waits too, and the log keeps the rest.
caf::behavior sink(caf::event_based_actor* self, services& with, blocking_pool& threads, const std::string& name);
/// The same with a writer of the test's.
caf::behavior sink(caf::event_based_actor* self, services& with, blocking_pool& threads, const std::string& name,
                   std::shared_ptr<sink_writer> writer);

/// What a receiver gets of a delivery (an event or a gap).
sink_record to_record(const delivery& from);

} // namespace troupe
