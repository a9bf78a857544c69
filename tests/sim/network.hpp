#pragma once

#include "actors/messaging/cluster_view.hpp"
#include "tests/sim/daemon.hpp"

namespace troupe::sim {

/// The links and calls of gateway/cluster/cluster_door.hpp, without HTTP, TLS and the bus.
std::shared_ptr<member_network> make_network(daemon& of);

/// What the two send each other is lost, until `reconnect` has been called as often.
void disconnect(const host& one, const host& other);
void reconnect(const host& one, const host& other);
/// Also false if one of them has crashed.
bool are_connected(const process& one, const process& other);

} // namespace troupe::sim
