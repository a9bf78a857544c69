#pragma once

#include "messages/application.capnp.h"
#include "messages/error.hpp"

namespace troupe::launch {

/// Returns when the NICs have their addresses, and /etc/hostname, /etc/hosts and /etc/resolv.conf are written. A child
/// process stays, which renews the leases and serves NICs that are added later. Call it before any thread exists.
outcome<void> start_network(schema::ApplicationLaunch::Reader what);

} // namespace troupe::launch
