#pragma once

#include "messages/event.capnp.h"
#include "messages/message.hpp"

#include <vector>

namespace troupe {

/// The catalog of lifecycle events.
std::vector<message<schema::EventType>> shown_event_types();

} // namespace troupe
