#include "actors/cluster/evacuation.hpp"

#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

constexpr const char* evacuation_progress = "evacuation_progress";
constexpr size_t evacuation_width = 4; // instances at a time

outcome<void> evacuate_instance(job_context& job, const planned_move& one) {
  if (one.refusal) return tl::unexpected{*one.refusal};
  if (one.to.empty()) {
    job.show(evacuation_progress, "Stopping \"" + one.key + '"');
    return stop_for_move(job, one.key);
  }
  job.show(evacuation_progress, "Moving \"" + one.key + "\" to \"" + one.to.front().name + '"');
  auto move = one.spec.read([&](schema::InstanceSpec::Reader s) {
    return new_move(job.records(), s, one.to.front().id, one.what == planned_move::action::live_migrate);
  });
  return run_move(job, move);
}

outcome<void> ask_for_return(job_context& job, const planned_move& one, member_id owner) {
  auto slash = one.key.find('/');
  auto request =
      request_about(job.head_in(one.key.substr(0, slash)), one.key.substr(slash + 1), [&](request_builder ask) {
        auto back = ask.initMoveInstance();
        back.setTo(one.to.front().name);
        back.setLive(one.what == planned_move::action::live_migrate);
      });
  return job.run_at(owner, request, on_cancel::cancel);
}

outcome<void> bring_back(job_context& job, const planned_move& one) {
  job.show(evacuation_progress, "Restoring \"" + one.key + '"');
  if (one.what == planned_move::action::start) return start_after_move(job, one.key);
  auto owner = other_owner(job.records(), one.key);
  if (one.to.empty() && !one.reason.empty()) log().warn("The instance {} does not return: {}", one.key, one.reason);
  if (one.to.empty() || owner == 0) return {};
  auto move = find_move(job.records(), one.key);
  if (!move || move->read([](auto m) { return m.getTo(); }) != one.to.front().id)
    return ask_for_return(job, one, owner);
  // This restore has begun the move before a restart, which may have broken it.
  auto operation = move->read([](auto m) { return text(m.getOperation()); });
  auto done = job.await_at(member_in_id(operation), operation, on_cancel::cancel);
  auto still_at = done || job.is_cancelled() ? 0 : other_owner(job.records(), one.key);
  return still_at == 0 ? done : ask_for_return(job, one, still_at);
}

outcome<void> restore_instance(job_context& job, const planned_move& one) {
  auto status = one.spec.read([&](auto s) { return shown_status_of(job.records(), s); });
  bool did_not_start = job.records().get(table::meta, evacuation_note(one.spec)) == "true" && !one.to.empty() &&
                       status.read([](auto s) { return s.getStartError().size() > 0; });
  TRY(bring_back(job, one));
  if (did_not_start) TRY(start_after_move(job, one.key));
  return job.commit({{}, {erase(table::meta, evacuation_note(one.spec))}});
}

outcome<void> for_each_planned(job_context& job, const char* title, const move_plan& plan,
                               outcome<void> (*act)(job_context&, const planned_move&)) {
  auto act_by_id = [&](planned_move one) -> outcome<void> { // it may have been renamed since the plan
    auto spec = instance_with_id(job.records(), one.spec.read([](auto s) { return s.getId(); }), one.key);
    if (!spec) return {};
    one.spec = *spec;
    one.key = plan_for(job.records(), *spec).key;
    return act(job, one);
  };
  std::vector<resource_task> tasks;
  tasks.reserve(plan.size());
  for (auto& one : plan) tasks.push_back({one.key, [&] { return act_by_id(one); }, one.needs_own_id_range});
  return job.step({"instances", title}, [&] {
    return run_tasks(job, "instances", tasks, evacuation_width,
                     "Some instances could not be migrated, stopped or started");
  });
}

/// `more` is committed with the state.
outcome<void> reach_state(job_context& job, member_state to, void (*more)(batch&, const snapshot&) = nullptr) {
  return job.commit_planned([&](const snapshot& records) {
    auto change = plan_own_state(records, *job.head, to);
    if (change && more) more(*change, records);
    return change;
  });
}

// An instance that a first attempt has stopped still counts as running.
void note_evacuees(batch& into, const snapshot& records) {
  each_own_instance(records, "", [&](const std::string& key, schema::InstanceSpec::Reader spec) {
    auto note = evacuation_note(*own_instance(records, key));
    bool should_run = is_running_here(records, key) || awaits_automatic_start(records, spec);
    if (!records.get(table::meta, note)) into.writes.push_back({table::meta, note, should_run ? "true" : "false"});
  });
}

void forget_evacuees(batch& into, const snapshot& records) { erase_all(into, records, table::meta, evacuated_prefix); }

} // namespace

outcome<void> evacuate_member(job_context& job, const std::string& mode) {
  TRY(reach_state(job, member_state::EVACUATING, note_evacuees));
  auto plan = plan_evacuation(job.records(), job.self(), mode);
  TRY(for_each_planned(job, "Move or stop the instances", plan, evacuate_instance));
  return reach_state(job, member_state::EVACUATED);
}

outcome<void> restore_member(job_context& job, const std::string& mode) {
  TRY(reach_state(job, member_state::RESTORING));
  auto plan = mode == "skip" ? move_plan{} : plan_return(job.records());
  TRY(for_each_planned(job, "Bring the instances back", plan, restore_instance));
  return reach_state(job, member_state::ACTIVE, forget_evacuees);
}

} // namespace troupe
