#include "actors/cluster/evacuation.hpp"

#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"

namespace troupe {
namespace {

constexpr const char* evacuation_progress = "evacuation_progress";
constexpr size_t evacuation_width = 4; // instances at a time

void evacuate_instance(const job_ptr& job, const planned_move& one, const job_then& then) {
  if (one.refusal) return then(tl::unexpected{*one.refusal});
  if (one.to.empty()) {
    job->tell(evacuation_progress, "Stopping \"" + one.key + '"');
    return stop_for_move(job, one.key, then);
  }
  job->tell(evacuation_progress, "Moving \"" + one.key + "\" to \"" + one.to.front().name + '"');
  auto move = one.spec.read([&](schema::InstanceSpec::Reader s) {
    return new_move(job->with.db.read(), s, one.to.front().id, one.what == planned_move::action::live_migrate);
  });
  run_move(job, move, then);
}

void ask_for_return(const job_ptr& job, const planned_move& one, member_id owner, const job_then& then) {
  auto slash = one.key.find('/');
  auto request =
      request_about(job->head_in(one.key.substr(0, slash)), one.key.substr(slash + 1), [&](request_builder ask) {
        auto back = ask.initMoveInstance();
        back.setTo(one.to.front().name);
        back.setLive(one.what == planned_move::action::live_migrate);
      });
  run_at(job, owner, request, then, true);
}

void bring_back(const job_ptr& job, const planned_move& one, const job_then& then) {
  job->tell(evacuation_progress, "Restoring \"" + one.key + '"');
  if (one.what == planned_move::action::start) return start_after_move(job, one.key, then);
  auto owner = other_owner(job->with.db.read(), one.key);
  if (one.to.empty() && !one.reason.empty()) log().warn("The instance {} does not return: {}", one.key, one.reason);
  if (one.to.empty() || owner == 0) return then({});
  auto move = find_move(job->with.db.read(), one.key);
  if (!move || move->read([](auto m) { return m.getTo(); }) != one.to.front().id)
    return ask_for_return(job, one, owner, then);
  // This restore has begun the move before a restart, which may have broken it.
  auto operation = move->read([](auto m) { return text(m.getOperation()); });
  await_at(job, member_in_id(operation), operation, [job, one, then](const outcome<void>& done) {
    auto still_at = done || job->is_cancelled ? 0 : other_owner(job->with.db.read(), one.key);
    still_at == 0 ? then(done) : ask_for_return(job, one, still_at, then);
  });
}

void restore_instance(const job_ptr& job, const planned_move& one, const job_then& then) {
  bring_back(job, one, [job, note = evacuation_note(one.spec), then](const outcome<void>& done) {
    done ? commit(job->self, job->with, {{}, {erase(table::meta, note)}}, then) : then(done);
  });
}

void for_each_planned(const job_ptr& job, const move_plan& plan,
                      void (*act)(const job_ptr&, const planned_move&, const job_then&), job_then then) {
  std::vector<job_task> tasks;
  tasks.reserve(plan.size());
  for (auto& one : plan)
    tasks.push_back({one.key, [job, one, act](const job_then& done) { act(job, one, done); }, one.needs_own_id_range});
  run_tasks(job, std::move(tasks), evacuation_width, "Some instances could not be migrated, stopped or started",
            std::move(then));
}

/// `more` is committed with the state.
void reach_state(const job_ptr& job, member_state to, void (*more)(batch&, const snapshot&), const job_then& then) {
  auto plan = [head = job->head, to, more](const snapshot& records) {
    auto change = plan_own_state(records, *head, to);
    if (change && more) more(*change, records);
    return change;
  };
  commit_planned(job->self, job->with, plan, then);
}

// An instance that a first attempt has stopped still counts as running.
void note_evacuees(batch& into, const snapshot& records) {
  each_own_instance(records, "", [&](const std::string& key, schema::InstanceSpec::Reader) {
    auto note = evacuation_note(*own_instance(records, key));
    if (!records.get(table::meta, note))
      into.writes.push_back({table::meta, note, is_running_here(records, key) ? "true" : "false"});
  });
}

void forget_evacuees(batch& into, const snapshot& records) { erase_all(into, records, table::meta, evacuated_prefix); }

} // namespace

void evacuate_member(const job_ptr& job, const std::string& mode, const job_then& then) {
  reach_state(job, member_state::EVACUATING, note_evacuees, [job, mode, then](const outcome<void>& begun) {
    if (!begun) return then(begun);
    auto plan = plan_evacuation(job->with.db.read(), mode);
    for_each_planned(job, plan, evacuate_instance, [job, then](const outcome<void>& done) {
      done ? reach_state(job, member_state::EVACUATED, nullptr, then) : then(done);
    });
  });
}

void restore_member(const job_ptr& job, const std::string& mode, const job_then& then) {
  reach_state(job, member_state::RESTORING, nullptr, [job, mode, then](const outcome<void>& begun) {
    if (!begun) return then(begun);
    auto plan = mode == "skip" ? move_plan{} : plan_return(job->with.db.read());
    for_each_planned(job, plan, restore_instance, [job, then](const outcome<void>& done) {
      done ? reach_state(job, member_state::ACTIVE, forget_evacuees, then) : then(done);
    });
  });
}

} // namespace troupe
