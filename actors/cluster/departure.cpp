#include "actors/cluster/departure.hpp"

#include "actors/cluster/volume_journey.hpp"
#include "actors/instances/instance_steps.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/retry.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/instance_steps.capnp.h"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

/// The key of the record of the instance or custom volume.
std::string departing_key(const saga_step& step) {
  if (is_custom_transfer(step)) return transferred_volume(step).key();
  const auto args = arguments_of<mail::DepartStep>(step);
  return in_project(view(args->getProject()), view(args->getName()));
}

member_request instance_arrival_request(const job_context& job, const step_act& act) {
  const auto step = act.step();
  const auto args = arguments_of<mail::DepartStep>(step);
  const auto status = load<schema::InstanceStatus>(job.records(), table::statuses, departing_key(step));
  std::vector<std::string> pools, disks;
  for (const auto pool : split_nonempty(view(args->getHandedOver()), '/')) pools.emplace_back(pool);
  for (const auto& disk : departing_disks(step)) disks.push_back(disk.first);
  return request_about(job.head, text(args->getName()), [&](request_builder request) {
    auto arrival = request.initArrive();
    arrival.setName(args->getName());
    arrival.setMark(act.operation());
    arrival.setLive(is_true(view(args->getLive())));
    arrival.setLastUsedAt(status ? status->view()->getLastUsedAt() : 0);
    arrival.setShared(is_true(view(args->getShared())));
    fill(arrival.initHandedOver(count(pools)), pools);
    fill(arrival.initDisks(count(disks)), disks);
  });
}

outcome<void> send_instance_to_member(job_context& job, const step_act& act) {
  const auto args = arguments_of<mail::DepartStep>(act.step());
  const auto target = member_at(view(args->getTo()));
  if (!find_member(job.records(), target)) return fail(fault::not_found, "The other member has left the cluster");
  TRY(job.commit({{}, {{table::counters, departure_mark(departing_key(act.step())), act.operation()}}}));
  const auto arrival = TRY(call_member_and_wait(job.with, target, instance_arrival_request(job, act)));
  if (is_true(view(args->getShared()))) return job.await_at(target, operation_in(arrival), on_cancel::finish, false);
  const pushed_data instance{.project = job.head->project,
                             .name = args->getName(),
                             .live = is_true(view(args->getLive())),
                             .stop_late = is_true(view(args->getStopsLate()))};
  return push_to_member(job, job.self(), instance, target, arrival);
}

/// The steps that remove what an instance has left behind. They keep each volume that may still be needed.
std::vector<saga_step> instance_cleanup_steps(const snapshot& records, const saga_step& step) {
  const auto args = arguments_of<mail::DepartStep>(step);
  const auto key = departing_key(step);
  const auto target = member_at(view(args->getTo()));
  const auto is_shared = [&](const std::string& pool) {
    return !holder_of(records, own_member(records), pool).empty();
  };
  // The target was removed by force, and the record with it.
  const bool may_be_last_copy = !records.get(table::instances, key) && !find_member(records, target);
  // On a local pool, a takeover note belongs to another instance, which has got the name since.
  const bool is_taken_over = is_true(view(args->getShared())) || hands_over(step, view(args->getPool())) ||
                             (is_shared(args->getPool()) && records.get(table::counters, takeover_note(key)));

  auto steps = steps_after_departure(step);
  if (may_be_last_copy || is_taken_over)
    std::erase_if(steps, [](const saga_step& cleanup) { return cleanup.kind == "volume.destroy"; });
  for (const auto& [device, disk] : departing_disks(step)) {
    const auto record = load<schema::VolumeSpec>(records, table::custom_volumes, departing_key(disk));
    const bool is_elsewhere = record && member_of(*record) != target;
    if (may_be_last_copy || is_elsewhere || (is_taken_over && is_shared(transferred_volume(disk).pool))) continue;
    steps.append_range(steps_after_volume_departure(records, disk));
  }
  return steps;
}

outcome<void> clean_up_after_departure(caf::event_based_actor* self, services& with, const saga_step& step) {
  const bool is_volume = is_custom_transfer(step);
  const auto steps =
      is_volume ? steps_after_volume_departure(with.db.read(), step) : instance_cleanup_steps(with.db.read(), step);
  TRY(perform_steps(self, with, steps));
  if (is_volume) return {};
  return await_commit(self, with, {{}, {erase(table::statuses, departing_key(step))}});
}

// A VM is paused once its memory has been sent. It may have ended since, so the resumption may fail.
void resume_here(caf::event_based_actor* self, services& with, const saga_step& step) {
  const auto args = arguments_of<mail::DepartStep>(step);
  if (is_true(view(args->getWakes())))
    static_cast<void>(perform_steps(self, with, {wake_step({args->getProject(), args->getName()})}));
}

/// Removes the departure's mark, so that the target can no longer commit the arrival. It waits for a quorum, because
/// until then nobody knows where the instance is.
outcome<void> remove_mark(caf::event_based_actor* self, services& with, const std::string& operation,
                          const std::string& key) {
  const auto mark = departure_mark(key);
  const batch change{{{table::counters, mark, operation}}, {erase(table::counters, mark)}};
  auto removed =
      retry_when_unblocked(with, {fault::unavailable}, std::nullopt, [&] { return await_commit(self, with, change); });
  return !removed && removed.error().code == fault::precondition ? outcome<void>{} : removed;
}

/// Returns whether the instance or volume has left.
outcome<bool> settle_departure(caf::event_based_actor* self, services& with, const std::string& operation,
                               const saga_step& step) {
  const auto key = departing_key(step);
  TRY(remove_mark(self, with, operation, key));
  const bool is_here = is_custom_transfer(step) ? own_volume(with.db.read(), key).has_value()
                                                : own_instance(with.db.read(), key).has_value();
  if (is_here)
    resume_here(self, with, step);
  else
    TRY(clean_up_after_departure(self, with, step));
  return !is_here;
}

} // namespace

std::shared_ptr<const header> departure_header(const step_act& act) {
  header head{.who = act.head->who, .project = act.head->project, .parent = act.head->parent};
  head.who.level = trust::full;
  return std::make_shared<header>(std::move(head));
}

// The database decides the result: a transfer can fail after the target has committed the arrival.
outcome<step_done> depart(job_context& job, const step_act& act) {
  const auto step = act.step();
  const auto sent = is_custom_transfer(step) ? send_volume_to_member(job, act) : send_instance_to_member(job, act);
  if (TRY(settle_departure(job.actor(), job.with, act.operation(), step))) return step_done{};
  TRY(sent);
  return fail(fault::internal, "The instance or volume is still on this member");
}

outcome<void> undo_departure(caf::event_based_actor* self, services& with, const step_undo& undo) {
  const auto step = undo.step();
  if (!TRY(settle_departure(self, with, undo.operation(), step))) return {};
  const auto where = is_custom_transfer(step) ? table::custom_volumes : table::instances;
  const auto record = unchanged(with.db.read(), where, departing_key(step)).value;
  const bool has_failed_over = record && location_in(where, *record) != undo.arg("to");
  if (has_failed_over) return {};
  return tl::unexpected{has_taken_effect()};
}

} // namespace troupe
