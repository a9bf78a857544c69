#include "actors/resources/hooks.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

caf::behavior resources(caf::event_based_actor* self, services& with) {
  return handlers{
      [self, &with](const change_resource& request) {
        operation_promise promise = promise_of(self);
        auto plan = [&with, request] { return plan_resource(with, request); };
        auto begin = [self, &with, promise](const outcome<std::shared_ptr<saga>>& planned) {
          if (!planned) return promise.deliver(planned.error());
          ask_for(promise, self, with.find(role::operations), begin_saga{*planned});
        };
        // The other kinds do not wait for a free thread: revoking a permission must work while storage hangs.
        bool blocks = hooks_of(*find_resource_kind(view(request->getType()))).blocks;
        blocks ? on_blocking_thread(self, with, plan, begin) : begin(plan());
        return promise;
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
