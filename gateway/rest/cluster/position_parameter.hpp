#pragma once

#include "actors/events/event_position.hpp"

namespace troupe {

// The parameter `position` of the event stream has a number for each member: "1:40,2:17".

std::string position_parameter(const event_counts& position);
/// `text`: a position, or "now". fault::invalid.
outcome<event_counts> read_position_parameter(const snapshot& records, std::string_view text);

} // namespace troupe
