#pragma once

#include "gateway/bus/methods.hpp"

namespace troupe::on_bus {

// In a cluster a call goes to the member that REST would send its route to. The session has one of its own with that
// member, in its caller's name, and Cap'n Proto carries streams and handles through both.

/// Runs the method where it belongs.
kj::Promise<void> run_in_cluster(const method_facts& method, const call_ptr& c);

/// What a session between members begins with at the receiving member.
capnp::Capability::Client member_root(const session_ptr& of);

} // namespace troupe::on_bus
