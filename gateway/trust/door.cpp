#include "gateway/trust/door.hpp"

#include "actors/messaging/actor_fibers.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "runtime/actor_error.hpp"

#include <caf/event_based_actor.hpp>
#include <pwd.h>

namespace troupe {
namespace {

struct fiber_work {
  std::function<void(caf::event_based_actor* actor)> run;
};

std::string user_name(uint32_t uid) {
  if (uid == 0) return "root";
  char buffer[4096];
  passwd entry{};
  passwd* found = nullptr;
  if (getpwuid_r(uid, &entry, buffer, sizeof buffer, &found) == 0 && found) return found->pw_name;
  return std::to_string(uid);
}

} // namespace

caf::behavior door(caf::event_based_actor* self, services&) {
  const auto fibers = std::make_shared<actor_fibers>(self);
  return handlers{[self](const door_work& work) { work.run(self); },
                  [self, fibers](const fiber_work& work) { fibers->run([self, work] { work.run(self); }); },
                  [](const resume& continuation) { continuation.run(); }};
}

void run_on_api_fiber(role door, const services& services, std::function<void(caf::event_based_actor* actor)> work) {
  post(services.find(door), fiber_work{std::move(work)});
}

void ask_untyped(role door, const services& with, role whom, letter request,
                 std::function<void(const response&)> then) {
  auto work = [to = with.find(whom), request = std::move(request),
               then = std::move(then)](caf::event_based_actor* self) {
    if (to) return ask_untyped(self, to, request, then);
    then({{}, to_caf({fault::busy, "This component of the server is being restarted; try again"})});
  };
  post(with.find(door), door_work{std::move(work)});
}

void run_through(role door, const services& with, role whom, letter request,
                 const std::function<void(const outcome<void>&)>& then) {
  auto ended = [then](const outcome<operation_record>& record) { then(record.and_then(outcome_of)); };
  auto begun = [door, &with, ended](const outcome<operation_record>& record) {
    record ? ask_through<operation_record>(door, with, role::operations, ended, await_operation{id_of(*record)})
           : ended(record);
  };
  ask_through<operation_record>(door, with, whom, begun, std::move(request));
}

principal unix_principal(uint32_t uid) { return {user_name(uid), "unix", "@", uid}; }

} // namespace troupe
