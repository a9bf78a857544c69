#pragma once

#include "actors/records/members.hpp"
#include "gateway/bus/place.hpp"
#include "gateway/migration/beginning.hpp"
#include "gateway/streams/exec_request.hpp"
#include "messages/member_calls.capnp.h"

namespace troupe::on_bus {

/// `send` and `receive` of gateway/migration/beginning.hpp, and `run_without_streams` of exec_streams.hpp.
struct member_streams {
  std::function<migration_secrets(const principal&, const operation_record&, const sending&, const outgoing&)> send;
  std::function<migration_secrets(const principal&, const operation_record&, const coming&)> receive;
  std::function<void(exec_facts, std::shared_ptr<exec_plan>, std::shared_ptr<const header>)> run_command = {};
};

/// Authorizes and carries out the typed request of a cluster member. A refusal is part of the result. `answer` runs on
/// any thread.
void serve_member_call(services& with, const member_streams& streams, member_id sender, schema::MemberCall::Reader call,
                       const std::function<void(message<schema::MemberResult>)>& answer);
/// The same for a call on the bus.
kj::Promise<message<schema::MemberResult>> serve_member_call(const session_ptr& of, schema::MemberCall::Reader call);

} // namespace troupe::on_bus
