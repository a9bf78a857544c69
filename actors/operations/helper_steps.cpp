#include "actors/operations/helper_steps.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/operation_record.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

outcome<void> outcome_of(const operation_record& ended) {
  return ended.read([](schema::Operation::Reader op) -> outcome<void> {
    if (op.getState() == schema::Operation::State::SUCCEEDED) return {};
    return fail(static_cast<fault>(op.getError().getCode()), text(op.getErr()));
  });
}

void run_operation(caf::event_based_actor* self, const services& with, role whom, question<operation_record> request,
                   std::function<void(outcome<void>)> then) {
  auto ended = [then = std::move(then)](const outcome<operation_record>& record) { then(record.and_then(outcome_of)); };
  ask<operation_record>(
      self, with.find(whom), std::move(request), [self, &with, ended](const outcome<operation_record>& begun) {
        begun ? ask<operation_record>(self, with.find(role::operations), await_operation{id_of(*begun)}, ended)
              : ended(begun);
      });
}

outcome<void> run_operation_on_fiber(caf::event_based_actor* self, const services& services, role whom,
                                     question<operation_record> request) {
  const auto begun = TRY(await_reply<operation_record>(self, services.find(whom), std::move(request)));
  const await_operation end{id_of(begun)};
  return await_reply<operation_record>(self, services.find(role::operations), end).and_then(outcome_of);
}

outcome<void> run_operation_and_wait(const services& with, role whom, question<operation_record> request) {
  auto record_from = [&](role who, letter what) {
    return read_answer<operation_record>(ask_and_wait(with.system, with.find(who), std::move(what)));
  };
  return record_from(whom, std::move(request))
      .and_then(
          [&](const operation_record& begun) { return record_from(role::operations, await_operation{id_of(begun)}); })
      .and_then(outcome_of);
}

void perform_steps(caf::event_based_actor* self, const services& with, std::vector<saga_step> steps,
                   std::function<void(outcome<void>)> then) {
  if (steps.empty()) return then({});
  auto head = std::make_shared<header>();
  head->project = get(steps.front().args, "project", "default");
  step_act act{make_uuid_v7(), head, steps.front()};
  steps.erase(steps.begin());
  auto go_on = [self, &with, steps = std::move(steps), then = std::move(then)](const outcome<void>& done) {
    done ? perform_steps(self, with, steps, then) : then(done);
  };
  ask<step_done>(self, with.find(find_step_kind(act.kind())->performer), act,
                 [self, &with, go_on](const outcome<step_done>& done) {
                   if (!done) return go_on(tl::unexpected{done.error()});
                   auto more = decode((*done)->getMore());
                   more.writes.empty() && more.events.empty() ? go_on({}) : commit(self, with, more, go_on);
                 });
}

} // namespace troupe
