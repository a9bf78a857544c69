#pragma once

#include "gateway/bus/methods.hpp"
#include "messages/bus.capnp.h"

namespace troupe::on_bus {

// Handle.bind: demands, dry runs and the trash, which travel in the header of a handle's calls.

/// Throws unless the handle's binding allows the call.
void check_binding(const method_facts& method, const call& c);
/// For the handles that a change gives.
place unbound(place where);
/// Answers a dry run with an operation that only tells its plan.
void reply_forecast(const call_ptr& c, const operation_record& forecast);
kj::Promise<void> refuse_plan_of_run(const call_ptr& c);

// For a call that goes to another member. The subject of the demands travels beside it.
void write_binding(bus::Binding::Builder into, const header& from);
void add_binding(header& to, bus::Binding::Reader from);

} // namespace troupe::on_bus
