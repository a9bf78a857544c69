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

bool can_be_planned(const method_facts& facts, capnp::InterfaceSchema::Method method);
bool takes_key(const method_facts& facts, capnp::InterfaceSchema::Method method);
/// Runs the call on this member, under its handle's binding. The repeat of a call with a key starts nothing.
kj::Promise<void> run_once(const method_facts& method, const call_ptr& c);

using upload_starter = std::function<kj::Promise<operation_record>(const std::shared_ptr<const header>&)>;
/// The same at the end of an upload, whose files belong to the call.
kj::Promise<operation_record> begin_upload(const place& at, std::vector<std::shared_ptr<const unique_fd>> files,
                                           const upload_starter& start);
/// Of an operation that has begun, or in a dry run of its plan.
bus::Operation::Client operation_handle(const place& at, const operation_record& record);

} // namespace troupe::on_bus
