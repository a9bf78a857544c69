#pragma once

#include "actors/messaging/services.hpp"
#include "runtime/keyed_work.hpp"

namespace troupe {

/// As on_blocking_thread, for what enters the instance `key` and may hang there: it takes no thread of the others'.
/// What ends an instance is not done here, but on a blocking thread.
template <class Self, class Work, class Then>
void inside_instance(Self* self, services& with, const std::string& key, Work work, Then then) {
  if (!with.blocking.submit(keyed_work{key, reporting_to(self, std::move(work), then)}))
    then(std::invoke_result_t<Work&>{fail(fault::busy, "The instance is handling too many requests; try again")});
}

} // namespace troupe
