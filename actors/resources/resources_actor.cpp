#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

outcome<operation_record> begin_resource_change(caf::event_based_actor* self, services& with,
                                                const change_resource& request) {
  const auto make_plan = [&] { return plan_resource(with, request); };
  // The other kinds do not wait for a free thread: revoking a permission must work while storage hangs.
  const bool blocks = hooks_of(*find_resource_kind(view(request->getType()))).blocks;
  const auto plan = TRY(blocks ? run_blocking(with.blocking, make_plan) : make_plan());
  return begin_operation(self, with, plan);
}

} // namespace

caf::behavior resources(caf::event_based_actor* self, services& with) {
  auto& fibers = make_actor_state<actor_fibers>(self);
  return handlers{
      [self, &with, &fibers](const change_resource& request) {
        return fibers.reply_with([self, &with, request] { return begin_resource_change(self, with, request); });
      },
      [](const resume& continuation) { continuation.run(); },
  };
}

} // namespace troupe
