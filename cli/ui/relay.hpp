#pragma once

#include "cli/http/connection.hpp"
#include "messages/unique_fd.hpp"

namespace troupe {

class relay_gate;

/// Passes the requests of one connection of a browser to the daemon, as far as the gate lets each, and the answers
/// back. Returns when one of the two has closed, or `stop` fires.
void relay_browser(unique_fd browser, const endpoint& daemon, relay_gate& gate, const interrupt& stop);

} // namespace troupe
