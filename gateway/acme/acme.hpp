#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

class tls_listeners;

/// The ACME actor. In a cluster, only the leader's requests certificates.
caf::behavior acme_actor(caf::event_based_actor* self, services& with, tls_listeners& listeners);

} // namespace troupe
