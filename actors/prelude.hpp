#pragma once

// Precompiled for actors and gateway. A change of any header here rebuilds both, so it has only those that nearly every
// unity group includes anyway. The drivers' interfaces change often, and must stay out.
#include "actors/operations/operations.hpp"
#include "actors/records/location.hpp"
#include "messages/prelude.hpp"

#include <caf/actor.hpp>
#include <caf/event_based_actor.hpp>
#include <capnp/dynamic.h>
#include <future>
