#pragma once

#include "actors/messaging/services.hpp"
#include "messages/overview.capnp.h"

namespace troupe {

/// What the caller may see of the whole server or cluster. It asks no other member. Blocks.
message<schema::Overview> overview_for(const services& with, const principal& who);

} // namespace troupe
