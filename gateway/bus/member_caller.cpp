#include "gateway/bus/member_caller.hpp"

#include "actors/cluster/membership.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "gateway/bus/forwarding.hpp"
#include "gateway/bus/member_session.hpp"
#include "messages/message_copy.hpp"
#include "runtime/loop.hpp"

#include <kj/debug.h>

namespace troupe::on_bus {
namespace {

constexpr auto answer_patience = 4 * kj::SECONDS; // also for a member that counts as offline
constexpr auto loss_check_period = 1 * kj::SECONDS;
constexpr auto connection_idle_time = 15 * kj::SECONDS;

kj::Promise<outcome<bus_call::result>> call_through(bus::MemberBus::Client root, const bus_call& call) {
  auto request = root.callRequest();
  call.what.read([&](schema::MemberCall::Reader from) {
    request.setRequest(from.getRequest());
    request.setProject(from.getProject());
    request.setCaller(from.getCaller());
    request.setUid(from.getUid());
    request.setParent(from.getParent());
    request.setAncestors(from.getAncestors());
    request.setApplied(from.getApplied());
  });
  return request.send().then([](capnp::Response<schema::MemberResult>&& got) -> outcome<bus_call::result> {
    return copy_of<schema::MemberResult>(got);
  });
}

error call_failure(const kj::Exception& why) {
  auto code = why.getType() == kj::Exception::Type::UNIMPLEMENTED ? fault::unsupported : fault::backend_failed;
  return {code, why.getDescription().cStr()};
}

} // namespace

struct member_caller::connection {
  connection(const session& own, member_id whom, peer_facts other, std::optional<peer_facts> self)
      : to{std::move(other)}, from{std::move(self)}, bus{own, whom, internal_header()} {}

  /// Ends the connection's use for further calls.
  error lose() {
    bus.is_over = true;
    auto what = was_reached ? " has stopped answering; it may have carried out the request"
                            : " cannot be reached at " + to.address;
    return {fault::unavailable, "Cluster member \"" + to.name + '"' + what};
  }

  const peer_facts to;
  const std::optional<peer_facts> from;
  member_session bus;
  bool was_reached = false;
  kj::Promise<void> greeting =
      bus.root.whenResolved().then([this] { was_reached = true; }).eagerlyEvaluate([](kj::Exception&&) {});
};

// A new address or certificate of either member needs a new connection.
member_caller::connection_ptr member_caller::connection_to(member_id whom) {
  auto& with = own_->context.with;
  auto to = known_peer(with, whom), from = known_peer(with, own_->member);
  if (!to) return nullptr;
  auto known = connections_[whom].lock();
  if (known && !known->bus.is_over && known->to == *to && known->from == from) return known;
  known = std::make_shared<connection>(*own_, whom, std::move(*to), std::move(from));
  connections_[whom] = known;
  return known;
}

// TCP would take a quarter of an hour to find out that a host has lost its power. Without a leader, this member does
// not learn who is offline.
kj::Promise<void> member_caller::until_lost(member_id whom, kj::Duration pause) {
  return own_->io.provider->getTimer().afterDelay(pause).then([this, whom]() -> kj::Promise<void> {
    auto& with = own_->context.with;
    auto member = find_member(with.db.read(), whom);
    if (!member || !member->online || with.cluster->time_without_leader() > leader_patience) return kj::READY_NOW;
    return until_lost(whom, loss_check_period);
  });
}

kj::Promise<outcome<bus_call::result>> member_caller::send_to_other(const bus_call& call) {
  using result = outcome<bus_call::result>;
  auto used = connection_to(call.whom);
  if (!used) return result{fail(fault::unavailable, "That server is no longer a member of the cluster")};
  auto lost = until_lost(call.whom, answer_patience).then([used] { return result{tl::unexpected{used->lose()}}; });
  auto failed = [used](kj::Exception&& why) -> result {
    return tl::unexpected{why.getType() == kj::Exception::Type::DISCONNECTED ? used->lose() : call_failure(why)};
  };
  auto keep = [this, used](result&& got) {
    if (!used->bus.is_over) keep_open(used);
    return std::move(got);
  };
  return call_through(used->bus.root, call).catch_(kj::mv(failed)).exclusiveJoin(kj::mv(lost)).then(kj::mv(keep));
}

void member_caller::keep_open(const connection_ptr& used) {
  own_->background.add(own_->io.provider->getTimer().afterDelay(connection_idle_time).then([used] {}));
}

kj::Promise<void> member_caller::send(const bus_call_ptr& call) {
  own_->member = own_member(own_->context.with.db.read());
  return kj::evalNow([&] {
           return call->whom == own_->member ? call_through(member_root(own_).castAs<bus::MemberBus>(), *call)
                                             : send_to_other(*call);
         })
      .then([call](outcome<bus_call::result>&& got) { call->answer(got); },
            [call](kj::Exception&& why) { call->answer(tl::unexpected{call_failure(why)}); });
}

} // namespace troupe::on_bus
