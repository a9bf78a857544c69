#include "actors/instances/actor/change_queue.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/running/network_ports.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/trash_plans.hpp"

#include <caf/event_based_actor.hpp>
#include <capnp/any.h>

namespace troupe {
namespace {

constexpr size_t waiting_changes_max = 64;

bool may_remove_nics(const instance& me, const saga& plan) {
  if (plan.kind != "instance.update" && plan.kind != "instance.restore" && plan.kind != "instance.refresh")
    return false;
  const auto written = std::ranges::find(plan.commit.writes, table::instances, &write::where);
  const auto stored = me.spec();
  if (!stored || written == plan.commit.writes.end() || !written->value || !me.state.is_down()) return true;

  using any_list = capnp::AnyList::Reader;
  const auto before = stored->view();
  const auto after = spec_record::from_bytes(*written->value).view();
  return any_list{before->getDevices()} != any_list{after->getDevices()} ||
         any_list{before->getProfiles()} != any_list{after->getProfiles()};
}

// A deletion or rename would miss the volumes that the former member still holds. An arrival that has failed to take
// them is retried by the operations actor before the change.
bool is_still_arriving(const snapshot& records, const std::string& id) {
  if (!records.get(table::counters, takeover_note(id))) return false;
  return std::ranges::any_of(advancing_operations(records), [&](const operation_record& operation) {
    return view(operation.view()->getEntity()) == "instance/" + id && !is_over(state_of(operation)) &&
           std::ranges::contains(steps_of(operation, true), "instance.take", &saga_step::kind);
  });
}

} // namespace

outcome<void> change_queue::check_is_here() const {
  const auto records = me_.services.db.read();
  TRY(check_not_elsewhere(records, me_.id()));
  if (is_still_arriving(records, me_.id()))
    return me_.refuse(fault::busy, "The instance is still arriving on this cluster member; try again");
  return {};
}

void change_queue::add(planner plan, receiver begun) {
  if (waiting_.size() >= waiting_changes_max)
    return begun(me_.refuse(fault::busy, "Too many changes of this instance are waiting; try again"));
  waiting_.push_back({std::move(plan), std::move(begun)});
  begin_waiting();
}

void change_queue::begin_waiting() {
  if (running_ || waiting_.empty()) return;
  me_.fibers.run([this] {
    while (!running_ && !waiting_.empty()) {
      const auto next = std::move(waiting_.front());
      waiting_.pop_front();
      next.begun(begin_in_turn([&]() -> outcome<std::shared_ptr<saga>> {
        // The instance may have been deleted, renamed or moved while the request waited.
        if (!me_.spec()) return me_.refuse(fault::not_found, "Instance not found");
        TRY(check_is_here());
        return next.plan();
      }));
    }
  });
}

outcome<operation_record> change_queue::begin_now(const planner& plan) {
  if (running_) return begin_beside(plan);
  auto begun = begin_in_turn(plan);
  begin_waiting();
  return begun;
}

outcome<operation_record> change_queue::begin_beside(const planner& plan) {
  const auto work = TRY(make_plan(plan));
  check_invariant(!work->claim, "only a change that has the turn claims a part of its project's limits");
  return me_.ask<operation_record>(role::operations, begin_saga{work});
}

outcome<std::shared_ptr<saga>> change_queue::make_plan(const planner& plan) const {
  auto work = plan();
  if (!work) log().debug("Instance {} refuses a change: {}", me_.id(), work.error().message);
  if (work) TRY(keep_in_trash(me_.services, **work));
  return work;
}

outcome<operation_record> change_queue::begin_in_turn(const planner& plan) {
  check_invariant(!running_, "an instance runs one change at a time");
  const auto work = TRY(make_plan(plan));
  check_invariant(work->owner == me_.actor, "an instance is notified of the end of its change");

  running_.emplace();
  if (may_remove_nics(me_, *work)) running_->nics = possible_nics(me_);
  auto begun = claim_and_journal(work);
  check_invariant(running_ && running_->operation.empty(), "a change keeps its turn until it is journaled");
  if (begun)
    running_->operation = id_of(*begun);
  else
    release_turn();
  return begun;
}

outcome<operation_record> change_queue::claim_and_journal(const std::shared_ptr<saga>& plan) {
  if (plan->claim) {
    const auto claimant = plan->claimant.empty() ? me_.id() : plan->claimant;
    TRY(me_.ask<void>(role::instances, claim_use{claimant, me_.id(), *plan->claim}));
    running_->claimant = claimant;
  }
  return me_.ask<operation_record>(role::operations, begin_saga{plan});
}

void change_queue::release_turn() {
  const auto ended = *std::exchange(running_, std::nullopt);
  if (!ended.claimant.empty()) send(me_.actor, me_.services.find(role::instances), release_use{ended.claimant});
  // The networks keep the addresses of a stopped instance too.
  if (!ended.nics.empty() && me_.spec()) detach_nics(me_, nics_not_in(ended.nics, possible_nics(me_)));
}

void change_queue::end_running() {
  check_invariant(running_ && !running_->operation.empty(), "only a journaled change ends");
  release_turn();
  begin_waiting();
}

void change_queue::refuse_waiting() {
  if (waiting_.empty() || me_.spec()) return;
  for (const auto& change : std::exchange(waiting_, {})) change.begun(fail(fault::not_found, "Instance not found"));
}

} // namespace troupe
