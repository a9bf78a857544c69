#pragma once

#include "gateway/bus/place.hpp"
#include "messages/member_calls.capnp.h"

namespace troupe::on_bus {

/// Authorizes and carries out the typed request of a cluster member. A refusal is part of the result.
kj::Promise<message<schema::MemberResult>> serve_member_call(const session_ptr& of, schema::MemberCall::Reader call);

} // namespace troupe::on_bus
