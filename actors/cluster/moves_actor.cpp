#include "actors/cluster/moves.hpp"

#include "actors/cluster/application_update.hpp"
#include "actors/cluster/departure.hpp"
#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/load_monitor.hpp"
#include "actors/cluster/rebalancing.hpp"
#include "actors/cluster/shutdown_evacuation.hpp"
#include "actors/cluster/volume_journey.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/consequences.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/error_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct moves_data {
  services& with;
  caf::event_based_actor* self;
  std::shared_ptr<job_set> jobs = {};
  std::set<std::string> completing = {}; // keys of moves without a job
  std::shared_ptr<load_monitor> load = {};
  size_t copies = 0; // of custom volumes, that transfer now
};
using moves_ptr = std::shared_ptr<moves_data>;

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

void start_job(const moves_ptr& me, outcome<job_request> request,
               const std::function<void(const outcome<operation_record>&)>& then) {
  if (!request) return then(tl::unexpected{request.error()});
  auto& live = request->operation;
  auto good = check_demands(me->with.db.read(), live.head->demands);
  if (good && !live.head->demands.plan.empty())
    good = check_confirmed(*live.head, consequences_of_job(me->with, *request));
  if (!good) return then(tl::unexpected{good.error()});
  if (live.head->plan)
    return then(with_consequences(forecast_of(me->with, *request), consequences_of_job(me->with, *request)));
  live.head = without_demands(live.head);
  if (live.entity.starts_with("cluster") &&
      std::ranges::count(me->jobs->active(), live.entity, &job_set::active_job::entity) > 0)
    return then(fail(fault::busy, why_busy(live.kind)));
  if (live.kind == application_update_kind &&
      std::ranges::count(me->jobs->active(), live.entity, &job_set::active_job::entity) > 0)
    return then(fail(fault::busy, "The instance is already being updated, moved or copied"));
  me->jobs->begin(live, request->run, then);
}

answers<operation_record> begin_job(const moves_ptr& me, outcome<job_request> request) {
  auto promise = promise_of(me->self);
  start_job(me, std::move(request), [promise](const outcome<operation_record>& record) { answer(promise, record); });
  return promise;
}

answers<operation_record> begin_rebalancing(const moves_ptr& me, const envelope<schema::RebalancePost>& request) {
  if (request.head->plan) return error{fault::unsupported, "Use Cluster.planRebalance to see the plan"};
  auto promise = promise_of(me->self);
  find_rebalancing(me->with, me->self, request.body, [me, promise, head = request.head](const auto& plan) {
    start_job(me, plan.map([&](auto& found) { return rebalancing_job(found, head); }),
              [promise](const outcome<operation_record>& record) { answer(promise, record); });
  });
  return promise;
}

answers<operation_record> begin_update(const moves_ptr& me, const update_application& update) {
  auto question = question_before(me->with.db.read(), update);
  if (!question) return question.error();
  auto promise = promise_of(me->self);
  auto begin = [me, update, promise](const outcome<void>& known) {
    start_job(me, known.and_then([&] { return plan_job(me->with.db.read(), update); }),
              [promise](const outcome<operation_record>& record) { answer(promise, record); });
  };
  *question ? ask<void>(me->self, me->with.find(role::images), **question, begin) : begin({});
  return promise;
}

void watch_load(const moves_ptr& me) {
  auto timer = std::make_shared<rebalance_timer>(me->with, me->self);
  auto begin = [weak = std::weak_ptr{me}](job_request request, const auto& refused) {
    start_job(weak.lock(), std::move(request), [refused](const outcome<operation_record>& record) {
      if (!record) refused(tl::unexpected{record.error()});
    });
  };
  me->load = std::make_shared<load_monitor>(me->with, me->self, [timer, begin] { timer->check(begin); });
  me->load->watch();
}

// A member refuses more than a few transfers at once, so further copies wait.
answers<operation_record> begin_volume_copy(const moves_ptr& me, const create_volume& request) {
  constexpr size_t copies_max = 4;
  auto copy = plan_copy_from_member(me->with.db.read(), request);
  if (copy)
    copy->run = [me, run = copy->run](job_context& job) -> outcome<void> {
      TRY(job.wait([&] { return me->copies < copies_max; }));
      ++me->copies;
      auto done = without_exceptions([&] { return run(job); });
      --me->copies;
      return done;
    };
  return begin_job(me, std::move(copy));
}

// A move whose job has ended is its source's to complete, or the leader's while the source is offline. An instance
// that is on an offline member waits for that member, or for a failover.
bool is_abandoned(const moves_data& me, const snapshot& records, schema::InstanceMove::Reader move) {
  auto operation = text(move.getOperation());
  if (std::ranges::count(me.jobs->active(), operation, &job_set::active_job::id) > 0) return false;
  auto now = me.with.cluster->now();
  auto source = find_member(records, move.getFrom());
  if (move.getFrom() != now.self && (!now.leads() || (source && source->online))) return false;
  auto spec = instance_with_id(records, move.getInstance(), in_project(view(move.getProject()), view(move.getName())));
  if (!spec) return move.getFrom() == now.self || !source;
  auto owner = find_member(records, member_at(location_in(table::instances, spec->bytes())));
  return owner && owner->online;
}

void complete_abandoned_moves(const moves_ptr& me) {
  if (auto now = me->with.cluster->now(); !now.current || now.leader == 0) return;
  auto moves = all_moves(me->with.db.read());
  for (auto& move : moves) {
    auto key = move_key(move);
    if (me->completing.contains(key) || !move.read([&](auto m) { return is_abandoned(*me, me->with.db.read(), m); }))
      continue;
    me->completing.insert(key);
    auto head = std::make_shared<header>(header{.parent = move.read([](auto m) { return text(m.getOperation()); })});
    me->jobs->spawn(head, [me, move, key](job_context& job) {
      if (auto done = resume_move(job, move, false); !done)
        log().warn("The {} has ended: {}", key, done.error().message);
      me->completing.erase(key);
    });
  }
}

} // namespace

caf::behavior moves(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<moves_data>(moves_data{with, self});
  me->jobs = job_set::make(self, with, role::moves, resume_job, [me] { complete_abandoned_moves(me); });
  complete_abandoned_moves(me);
  watch_load(me);
  me->jobs->spawn(internal_header(), [](job_context& job) {
    if (auto done = restore_after_shutdown(job); !done)
      log().error("This member stays evacuated: {}", done.error().message);
  });
  handlers own{
      [me](host_shuts_down) -> sure_promise {
        auto evacuate = [](job_context& job) {
          auto done = evacuate_for_shutdown(job);
          if (!done) log().error("This member is not evacuated before its shutdown: {}", done.error().message);
          return done;
        };
        return me->jobs->reply_with<void>(internal_header(), evacuate).untyped();
      },
      [me](const job_request& request) { return begin_job(me, request); },
      [me](const fiber_work& work) { me->jobs->spawn(internal_header(), [work](job_context&) { work.run(); }); },
      [me](const move_to_member& request) { return begin_job(me, plan_job(me->with, me->self, request)); },
      [me](const copy_to_member& request) { return begin_job(me, plan_job(me->with, request)); },
      [me](const envelope<schema::ClusterMemberStatePost>& request) {
        return begin_job(me, plan_job(me->with, request));
      },
      [me](const update_application& request) { return begin_update(me, request); },
      [me](const heal_member& request) { return begin_job(me, plan_job(me->with, request)); },
      [me](const create_volume& request) { return begin_volume_copy(me, request); },
      [me](const envelope<schema::RebalancePost>& request) { return begin_rebalancing(me, request); },
      [me](const show_rebalancing& asked) -> answers<rebalance_record> {
        auto promise = promise_of(me->self);
        find_rebalancing(me->with, me->self, asked.request, [promise](const auto& plan) { answer(promise, plan); });
        return promise;
      },
      [me](measure_load) -> answers<load_record> {
        auto promise = promise_of(me->self);
        me->load->measure([promise](const auto& load) { answer(promise, load); });
        return promise;
      },
      [me](standing_changed) {
        me->jobs->notify();
        complete_abandoned_moves(me);
        me->load->watch();
      },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const step_promise& promise) {
          perform_departure(me->self, me->with, act, *me->jobs, promise);
        });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo,
                       [me, undo](const undo_promise& promise) { undo_departure(me->self, me->with, undo, promise); });
      },
  };
  return std::move(own).with(me->jobs->messages());
}

} // namespace troupe
