#include "actors/events/sink.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/records.hpp"
#include "messages/json.hpp"
#include "messages/time.hpp"

namespace troupe {
namespace {

// Events that were gone before this sink could deliver them: whoever counts on seeing all has to know.
sink_record gap_record(const delivery& from, const std::string& cursor) {
  auto time = to_rfc3339(now_ns());
  std::string data = R"({"type":"gap","timestamp":)";
  write_json_string(data, time);
  data += R"(,"metadata":{"from":)" + std::to_string(from.gap_from) + R"(,"to":)" + std::to_string(from.gap_to) + "}";
  write_json_name(data, "location");
  write_json_string(data, from.at.member);
  write_json_name(data, "cursor");
  write_json_string(data, cursor);
  // Not the cursor alone: the last event of a gap would have had the same.
  return {cursor + ":gap", from.at.member, "gap", "_.events.log.gap", time, data + "}"};
}

} // namespace

sink_record to_record(const delivery& from) {
  event_cursor here{from.at.epoch, from.at.member, from.at.seq};
  if (from.what == delivery::kind::gap) return gap_record(from, to_string(here));
  return from.event.read([&](schema::Event::Reader event) -> sink_record {
    auto facts = facts_of(event);
    // An event of another member has the ID that it would get there, so that a receiver can drop duplicates.
    auto at_origin = event.hasOriginCursor() ? parse_event_cursor(view(event.getOriginCursor())) : here;
    auto cursor = to_string(at_origin.value_or(here));
    return {cursor,
            event.hasOriginCursor() ? at_origin.value_or(here).member : text(event.getMember()),
            std::string{type_name(event.getType())} + "." + facts.kind + "." + facts.verb,
            subject_of(facts),
            to_rfc3339(event.getTime()),
            event_json(event, cursor, true),
            event.getOrigin()};
  });
}

} // namespace troupe
