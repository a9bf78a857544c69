#include "gateway/bus/member_session.hpp"

#include "gateway/bus/error.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/http/stream_relay.hpp"

namespace troupe::on_bus {
namespace {

kj::Own<kj::AsyncIoStream> stream_to_member(const session& of, member_id whom,
                                            const std::shared_ptr<const header>& head) {
  auto ends = value_of(relay_sockets());
  cluster_door::of(of.context.with)->join_bus(whom, head, std::move(ends.first));
  return of.io.lowLevelProvider->wrapSocketFd(ends.second.release(), kj::LowLevelAsyncIoProvider::TAKE_OWNERSHIP);
}

} // namespace

member_session::member_session(const session& of, member_id whom, const std::shared_ptr<const header>& head)
    : stream{stream_to_member(of, whom, head)} {}

} // namespace troupe::on_bus
