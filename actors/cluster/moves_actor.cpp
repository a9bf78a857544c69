#include "actors/cluster/moves.hpp"

#include "actors/cluster/application_update.hpp"
#include "actors/cluster/departure.hpp"
#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/load_monitor.hpp"
#include "actors/cluster/rebalancing.hpp"
#include "actors/cluster/shutdown_evacuation.hpp"
#include "actors/cluster/volume_journey.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/consequences.hpp"
#include "actors/operations/job_set.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/error_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

consequences consequences_of_job(const services& with, const job_request& request) {
  if (!request.effects.empty()) return request.effects;
  return consequences_of(with.db.read(), {.before = steps_of_plan(request.plan)});
}

operation_record forecast_of(const services& with, const job_request& request) {
  auto& live = request.operation;
  saga shown{
      live.kind,   live.description, live.head, live.resources,
      live.entity, live.metadata,    true,      request.steps.empty() ? steps_of_plan(request.plan) : request.steps};
  auto records = with.db.read();
  auto refusals = refusals_of_plan(request.plan);
  return changed(make_forecast(shown, make_operation_id(own_member(records)), own_name(records, {}), records),
                 [&](schema::Operation::Builder op) {
                   auto list = op.getPlan().initRestrictions(static_cast<unsigned>(refusals.size()));
                   for (unsigned i = 0; i < list.size(); ++i) fill(list[i], refusals[i]);
                 });
}

const char* why_busy(std::string_view kind) {
  if (kind == "cluster.restore-backup") return "The cluster is already being restored";
  if (kind == "cluster.found" || kind == "cluster.join") return "This server is already joining a cluster";
  if (kind == "cluster.rebalance") return "The cluster is already being rebalanced";
  return kind == "cluster.heal" ? "The member's instances are already failing over"
                                : "The member is already being evacuated or restored";
}

class moves_actor {
public:
  moves_actor(caf::event_based_actor* self, services& with)
      : with_{with}, jobs_{job_set::make(self, with, role::moves, resume_job, [this] { complete_abandoned_moves(); })},
        rebalancing_{self, with}, load_{self, with, [this] { rebalancing_.check(); }}, fibers_{self} {
    complete_abandoned_moves();
    load_.watch();
    jobs_->spawn(internal_header(), [](job_context& job) {
      if (const auto restored = restore_after_shutdown(job); !restored)
        log().error("This member stays evacuated: {}", restored.error().message);
    });
  }

  handlers messages() {
    handlers own{
        [this](const job_request& request) { return reply_with_job(request); },
        [this](const move_to_member& request) { return reply_with_job(plan_job(with_, fibers_.self, request)); },
        [this](const copy_to_member& request) { return reply_with_job(plan_job(with_, request)); },
        [this](const envelope<schema::ClusterMemberStatePost>& request) {
          return reply_with_job(plan_job(with_, request));
        },
        [this](const heal_member& request) { return reply_with_job(plan_job(with_, request)); },
        [this](const create_volume& request) { return reply_with_job(plan_volume_copy(request)); },
        [this](const update_application& request) {
          return fibers_.reply_with([this, request] { return begin_update(request); });
        },
        [this](const envelope<schema::RebalancePost>& request) {
          return fibers_.reply_with([this, request] { return begin_rebalancing(request); });
        },
        [this](const show_rebalancing& asked) {
          return fibers_.reply_with([this, asked] { return find_rebalancing(with_, asked.request); });
        },
        [this](measure_load) { return fibers_.reply_with([this] { return load_.measure(); }); },
        [this](host_shuts_down) { return jobs_->reply_with<void>(internal_header(), evacuate_and_log); },
        [this](const fiber_work& work) { jobs_->spawn(internal_header(), [work](job_context&) { work.run(); }); },
        [this](standing_changed) {
          jobs_->notify();
          complete_abandoned_moves();
          load_.watch();
        },
        [this](const step_act& act) {
          return in_turn(fibers_.self, with_, act, [this, act](const step_promise& promise) {
            jobs_->spawn(departure_header(act),
                         [act, promise](job_context& job) { answer(promise, depart(job, act)); });
          });
        },
        [this](const step_undo& undo) {
          return fibers_.reply_in_turn(with_, undo, [this, undo] { return undo_departure(fibers_.self, with_, undo); });
        },
    };
    return std::move(own).with(jobs_->messages());
  }

private:
  static outcome<void> evacuate_and_log(job_context& job) {
    auto evacuated = evacuate_for_shutdown(job);
    if (!evacuated) log().error("This member is not evacuated before its shutdown: {}", evacuated.error().message);
    return evacuated;
  }

  answers<operation_record> reply_with_job(const outcome<job_request>& request) {
    if (!request) return request.error();
    return fibers_.reply_with([this, request = *request] { return begin_job(request); });
  }

  outcome<operation_record> begin_job(job_request request) {
    auto& operation = request.operation;
    TRY(check_demands(with_.db.read(), operation.head->demands));
    if (!operation.head->demands.plan.empty())
      TRY(check_confirmed(*operation.head, consequences_of_job(with_, request)));
    if (operation.head->plan)
      return with_consequences(forecast_of(with_, request), consequences_of_job(with_, request));
    TRY(check_no_conflicting_job(operation));
    operation.head = without_demands(operation.head);
    const awaited<outcome<operation_record>> begun;
    jobs_->begin(operation, request.run, begun);
    return begun.get();
  }

  outcome<void> check_no_conflicting_job(const begin_live& operation) const {
    if (!std::ranges::contains(jobs_->active(), operation.entity, &job_set::active_job::entity)) return {};
    if (operation.entity.starts_with("cluster")) return fail(fault::busy, why_busy(operation.kind));
    if (operation.kind == application_update_kind)
      return fail(fault::busy, "The instance is already being updated, moved or copied");
    return {};
  }

  outcome<operation_record> begin_rebalancing(const envelope<schema::RebalancePost>& request) {
    if (request.head->plan) return fail(fault::unsupported, "Use Cluster.planRebalance to see the plan");
    const auto plan = TRY(find_rebalancing(with_, request.body));
    return begin_job(rebalancing_job(plan, request.head));
  }

  outcome<operation_record> begin_update(const update_application& update) {
    const auto lookup = TRY(question_before(with_.db.read(), update));
    if (lookup) TRY(await_reply<void>(fibers_.self, with_.find(role::images), *lookup));
    auto request = TRY(plan_job(with_.db.read(), update));
    return begin_job(std::move(request));
  }

  // A member refuses more than a few transfers at once, so further copies wait.
  outcome<job_request> plan_volume_copy(const create_volume& request) {
    constexpr size_t copies_max = 4;
    auto copy = TRY(plan_copy_from_member(with_.db.read(), request));
    copy.run = [this, transfer = copy.run](job_context& job) -> outcome<void> {
      TRY(job.wait([this] { return running_copies_ < copies_max; }));
      ++running_copies_;
      auto copied = without_exceptions([&] { return transfer(job); });
      --running_copies_;
      return copied;
    };
    return copy;
  }

  // A move whose job has ended is completed by its source, or by the leader while the source is offline. An instance
  // that is on an offline member waits for that member, or for a failover.
  bool is_abandoned(schema::InstanceMove::Reader move) const {
    if (std::ranges::contains(jobs_->active(), text(move.getOperation()), &job_set::active_job::id)) return false;
    const auto records = with_.db.read();
    const auto standing = with_.cluster->now();
    const auto source = find_member(records, move.getFrom());
    const bool is_own = move.getFrom() == standing.self;
    if (!is_own && (!standing.leads() || (source && source->online))) return false;
    const auto key = in_project(view(move.getProject()), view(move.getName()));
    const auto spec = instance_with_id(records, move.getInstance(), key);
    if (!spec) return is_own || !source;
    const auto owner = find_member(records, member_at(location_in(table::instances, spec->bytes())));
    return owner && owner->online;
  }

  void complete_abandoned_moves() {
    if (const auto standing = with_.cluster->now(); !standing.current || standing.leader == 0) return;
    const auto moves = all_moves(with_.db.read());
    for (const auto& move : moves) {
      const auto key = move_key(move);
      if (completing_.contains(key) || !is_abandoned(*move.view())) continue;
      completing_.insert(key);
      const auto head = std::make_shared<header>(header{.parent = text(move.view()->getOperation())});
      jobs_->spawn(head, [this, move, key](job_context& job) {
        if (const auto done = resume_move(job, move, false); !done)
          log().warn("The {} has ended: {}", key, done.error().message);
        completing_.erase(key);
      });
    }
  }

  services& with_;
  std::set<std::string> completing_; // keys of moves without a job
  size_t running_copies_ = 0;        // of custom volumes
  const std::shared_ptr<job_set> jobs_;
  rebalance_timer rebalancing_;
  load_monitor load_;
  actor_fibers fibers_;
};

} // namespace

caf::behavior moves(caf::event_based_actor* self, services& with) {
  return make_actor_state<moves_actor>(self, with).messages();
}

} // namespace troupe
