#pragma once

#include "messages/envelope.hpp"
#include "messages/operation.capnp.h"
#include "persist/store.hpp"

namespace troupe {

/// Names that operation and its ancestors in the lifecycle events that have no cause yet.
void mark_cause(batch& change, const message<schema::Operation>& operation);

/// The operations of which `head.parent` is a part, nearest first.
std::vector<std::string> ancestors_of_parent(const snapshot& records, const header& head);

} // namespace troupe
