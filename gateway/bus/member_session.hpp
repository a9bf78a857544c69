#pragma once

#include "actors/messaging/member_calls.hpp"
#include "gateway/bus/place.hpp"
#include "messages/member_bus.capnp.h"

#include <capnp/rpc-twoparty.h>

namespace troupe::on_bus {

/// A connection to the bus of another member. Calls can be made at once, and fail if the member is not reached.
struct member_session {
  /// `head`: in whose name.
  member_session(const session& of, member_id whom, const std::shared_ptr<const header>& head);

  kj::Own<kj::AsyncIoStream> stream;
  capnp::TwoPartyClient client{*stream};
  bus::MemberBus::Client root = client.bootstrap().castAs<bus::MemberBus>();
  bool is_over = false;
  kj::Promise<void> watch = client.onDisconnect().then([this] { is_over = true; }).eagerlyEvaluate(nullptr);
};

} // namespace troupe::on_bus
