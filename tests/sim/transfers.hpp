#pragma once

#include "gateway/bus/member_handlers.hpp"
#include "gateway/trust/tls_listeners.hpp"

namespace troupe::sim {

// A model of gateway/migration/transfers.hpp between members, for containers and custom volumes. A transfer breaks when
// either side crashes or is cancelled, or when they are disconnected.

on_bus::member_streams simulated_streams(services& with);
/// In place of the actor of the listeners, which also performs the steps of the receiving side.
caf::behavior listeners_actor(caf::event_based_actor* self, services& with, tls_listeners& listeners);

} // namespace troupe::sim
