#include "actors/operations/helper_steps.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/operation_record.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

caf::actor handler_of(const services& with, const saga_step& step) {
  return with.find(find_step_kind(step.kind)->performer);
}

step_act unjournaled(const saga_step& step) {
  const header head{.project = std::string{get(step.args, "project", "default")}};
  return {make_uuid_v7(), std::make_shared<header>(head), step};
}

std::optional<batch> change_in(const step_done& done) {
  auto change = decode(done->getMore());
  if (change.writes.empty() && change.events.empty()) return std::nullopt;
  return change;
}

} // namespace

outcome<void> outcome_of(const operation_record& ended) {
  return ended.read([](schema::Operation::Reader op) -> outcome<void> {
    if (op.getState() == schema::Operation::State::SUCCEEDED) return {};
    return fail(static_cast<fault>(op.getError().getCode()), text(op.getErr()));
  });
}

outcome<void> run_operation(caf::event_based_actor* self, const services& with, role whom,
                            question<operation_record> request) {
  const auto begun = TRY(await_reply<operation_record>(self, with.find(whom), std::move(request)));
  const await_operation end{id_of(begun)};
  return await_reply<operation_record>(self, with.find(role::operations), end).and_then(outcome_of);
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

outcome<operation_record> begin_operation(caf::event_based_actor* self, const services& with,
                                          const std::shared_ptr<saga>& plan) {
  return await_reply<operation_record>(self, with.find(role::operations), begin_saga{plan});
}

outcome<void> perform_steps(caf::event_based_actor* self, const services& with, const std::vector<saga_step>& steps) {
  for (const auto& step : steps) {
    const auto done = TRY(await_reply<step_done>(self, handler_of(with, step), unjournaled(step)));
    if (const auto change = change_in(done)) TRY(await_commit(self, with, *change));
  }
  return {};
}

outcome<void> perform_step_and_wait(const services& with, const saga_step& step) {
  const auto done = TRY(read_answer<step_done>(ask_and_wait(with.system, handler_of(with, step), unjournaled(step))));
  const auto change = change_in(done);
  return change ? commit_and_wait(with, *change) : outcome<void>{};
}

} // namespace troupe
