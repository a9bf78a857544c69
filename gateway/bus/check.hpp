#pragma once

#include "messages/json.hpp"

namespace troupe::on_bus {

/// Refuses (throws invalid) text that could not have come through REST: bad UTF-8 and NUL characters, anywhere in the
/// parameters. Touches all of them, so that malformed ones fail here.
void check_texts(capnp::DynamicStruct::Reader params);

} // namespace troupe::on_bus
