#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/job_set.hpp"
#include "actors/trash/trash.hpp"
#include "actors/trash/trash_upkeep.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

caf::behavior trash_actor(caf::event_based_actor* self, services& with) {
  auto jobs = job_set::make(self, with, role::trash);
  auto requests = std::make_shared<trash_requests>();
  for (auto* work : {enforce_trash_limits, measure_trash})
    jobs->spawn(internal_header(), [work, requests](job_context& job) { work(job, *requests); });
  return handlers{
      [jobs, requests](const restore_from_trash& request) {
        return jobs->reply_with<operation_record>(request.head,
                                                  [=](job_context& job) { return requests->restore(job, request); });
      },
      [jobs, requests](const delete_from_trash& request) {
        return jobs->reply_with<operation_record>(
            request.head, [=](job_context& job) { return requests->remove(job, request.id, "requested"); });
      },
      [jobs](const records_changed&) { jobs->notify(); },
      [jobs](standing_changed) { jobs->notify(); },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
