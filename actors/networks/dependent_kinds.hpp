#pragma once

#include "actors/resources/hooks.hpp"
#include "net/network_driver.hpp"

namespace troupe {

// What the hooks of ACLs, forwards, load balancers and zones share.

/// For `saga::admit` of a change that can conflict with another network's. Concurrent ones are validated in turn.
batch in_turn_with_networks(const snapshot& now);

/// Adds the step that applies the changed record on this host.
outcome<void> apply_dependent(resource_change& change);

/// Whether the targets of all forwards and load balancers of the network are in its subnets.
outcome<void> check_listeners_fit(const snapshot& records, const network_driver& driver,
                                  const managed_network& network);
/// The hooks of a forward or a load balancer, which listens on the member that has received its creation.
outcome<void> check_listen_name(const resource_change& change);
outcome<void> set_listener_member(resource_change& change);
outcome<void> apply_listener_change(resource_change& change);
void show_listener(const resource_view& view, std::string& json);
void show_listener_on_bus(const resource_view& view, capnp::DynamicStruct::Builder to);

/// The keys of a config that has only user.*.
outcome<void> check_user_config(const resource_change& change);

} // namespace troupe
