#include "actors/cluster/last_events.hpp"

#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/messaging/readiness.hpp"
#include "persist/origins.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct last_events_wait {
  caf::event_based_actor* self;
  services& with;
  member_id leaving;
  std::function<void()> then; // empty once it has ended

  void end(const std::string& problem) {
    if (!then) return;
    if (!problem.empty()) log().warn("The last events of a leaving member may be missing: {}", problem);
    std::exchange(then, nullptr)();
  }
};

void await_event_number(const std::shared_ptr<last_events_wait>& wait, uint64_t number) {
  auto& commits = wait->with.ready->commits;
  auto seen = commits.version();
  if (!wait->then || counted_events(wait->with.db.read(), wait->leaving) >= number) return wait->end("");
  resume again{[wait, number] { await_event_number(wait, number); }};
  commits.after_change(seen, [back = handle_of(wait->self), again] { post(back, again); });
}

} // namespace

void await_last_events(caf::event_based_actor* self, services& with, member_id leaving,
                       const std::function<void()>& then) {
  constexpr std::chrono::seconds patience{10};
  auto wait = std::make_shared<last_events_wait>(last_events_wait{self, with, leaving, then});
  send_later(self, patience, resume{[wait] { wait->end("They have not arrived in time"); }});
  if (auto network = with.cluster->network())
    network->count_events(leaving, [back = handle_of(self), wait](const outcome<uint64_t>& last) {
      post(back, resume{[wait, last] { last ? await_event_number(wait, *last) : wait->end(last.error().message); }});
    });
}

} // namespace troupe
