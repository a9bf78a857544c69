#pragma once

#include "actors/messaging/services.hpp"
#include "runtime/keyed_work.hpp"

namespace troupe {

/// As on_thread_of, for work that a tenant can prolong. Each project has its own threads and queue in the pool.
template <class Work, class Then>
void on_thread_for(const std::string& project, blocking_pool& threads, caf::event_based_actor* self, Work work,
                   Then then) {
  if (!threads.submit(keyed_work{project, reporting_to(self, std::move(work), then)}))
    then(std::invoke_result_t<Work&>{fail(fault::busy, "Too much work of this project is waiting; try again")});
}

} // namespace troupe
