#pragma once

#include "actors/events/subscription.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

/// The rows of snapshots and watches. An object has the stored fields of its GET, and no values that are derived from
/// other resources, such as used_by.
row_renderer watch_rows(const services& with);

/// What is wrong with the subjects of that request: a sentence for each that can never match.
std::vector<std::string> filter_warnings(const open_subscription& request);

} // namespace troupe
