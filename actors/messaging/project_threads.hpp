#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "runtime/keyed_work.hpp"

namespace troupe {

inline tl::unexpected<error> project_queue_full() {
  return fail(fault::busy, "Too much work of this project is waiting; try again");
}

/// As `run_blocking`, for work that a tenant can prolong. Each project has its own threads and queue in the pool.
template <class Work>
std::invoke_result_t<Work> run_blocking_for(const std::string& project, blocking_pool& threads, Work work) {
  auto result = await_task(keyed_submitter(threads, project),
                           [work = std::move(work)]() mutable { return without_exceptions(work); });
  if (!result) return project_queue_full();
  return std::move(*result);
}

/// The same for an actor without fibers.
template <class Work, class Then>
void on_thread_for(const std::string& project, blocking_pool& threads, caf::event_based_actor* self, Work work,
                   Then then) {
  if (!threads.submit(keyed_work{project, reporting_to(self, std::move(work), then)}))
    then(std::invoke_result_t<Work&>{project_queue_full()});
}

} // namespace troupe
