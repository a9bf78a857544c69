#include "actors/cluster/last_events.hpp"

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/readiness.hpp"
#include "messages/try.hpp"
#include "persist/origins.hpp"

namespace troupe {
namespace {

outcome<void> await_events_of(services& with, member_id member) {
  const awaited<outcome<uint64_t>> reply;
  if (const auto network = with.cluster->network()) network->count_events(member, reply);
  const auto last_number = TRY(reply.get());
  with.ready->commits.wait_until([&] { return counted_events(with.db.read(), member) >= last_number; });
  return {};
}

} // namespace

void await_last_events(caf::event_based_actor* self, services& with, member_id leaving) {
  constexpr std::chrono::seconds patience{10};
  outcome<void> arrived = fail(fault::timed_out, "They have not arrived in time");
  finishes_within(self, patience, [&] { arrived = await_events_of(with, leaving); });
  if (!arrived) log().warn("The last events of a leaving member may be missing: {}", arrived.error().message);
}

} // namespace troupe
