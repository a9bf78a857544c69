#include "actors/storage/change_queues.hpp"

#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/project_claims.hpp"
#include "messages/try.hpp"

namespace troupe {

outcome<operation_record> change_queues::begin(const std::string& key, const planner& make_plan) {
  constexpr size_t waiting_max = 64;
  auto& queue = queues_[key];
  if (queue.length > waiting_max) return fail(fault::busy, "Too many changes of " + key + " are waiting; try again");
  ++queue.length;
  running_change change{key, queue.turns.lock()};
  auto begun = claim_and_begin(change, make_plan);
  if (begun)
    running_.emplace(id_of(*begun), std::move(change));
  else
    release(change);
  return begun;
}

outcome<operation_record> change_queues::claim_and_begin(running_change& change, const planner& make_plan) {
  const auto plan = TRY(make_plan());
  plan->owner = handle_of(self_);
  if (plan->claim) {
    TRY(await_reply<void>(self_, with_.find(role::instances), claim_use{plan->claimant, plan->claimant, *plan->claim}));
    change.claimant = plan->claimant;
  }
  return begin_operation(self_, with_, plan);
}

void change_queues::end(const std::string& operation) {
  if (const auto change = running_.extract(operation)) release(change.mapped());
}

// The turn passes on when the change is destroyed.
void change_queues::release(const running_change& change) {
  const auto queue = queues_.find(change.key);
  check_invariant(queue != queues_.end() && queue->second.turns.is_locked(), "a change has its turn until it ends");
  if (!change.claimant.empty()) send(self_, with_.find(role::instances), release_use{change.claimant});
  if (--queue->second.length == 0) queues_.erase(queue);
}

} // namespace troupe
