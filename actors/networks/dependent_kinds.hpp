#pragma once

#include "actors/resources/hooks.hpp"
#include "net/network_driver.hpp"

namespace troupe {

// What the hooks of ACLs, forwards, load balancers and zones share.

/// Adds the step that applies the changed record on this host.
outcome<void> apply_dependent(resource_change& change);

/// Whether the targets of all forwards and load balancers of the network are in its subnets.
outcome<void> check_listeners_fit(const snapshot& records, const network_driver& driver,
                                  const managed_network& network);
/// Completes the schemas, example and keys of a forward or a load balancer, which listens on the member that has
/// received its creation.
resource_hooks listener_hooks(resource_hooks hooks);

/// The keys of a config that has only user.*.
outcome<void> check_user_config(const resource_change& change);

} // namespace troupe
