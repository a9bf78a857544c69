#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

class live_streams;
class tls_listeners;
class transfers;

/// What the handlers of both doors share. Built by the REST door, outlives every request.
struct door_context {
  services& with;
  live_streams& streams;
  tls_listeners& listeners;
  transfers& moves;
  class local_api* api = nullptr;              // set before any client is served, as are the next
  class cookie_connections* bearers = nullptr; // the connections of clients that have shown a bearer token
  class oidc_gate* oidc = nullptr;
};

} // namespace troupe
