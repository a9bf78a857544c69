#include "actors/cluster/moves.hpp"

#include "actors/cluster/departure.hpp"
#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/load_monitor.hpp"
#include "actors/cluster/rebalancing.hpp"
#include "actors/cluster/volume_journey.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr std::chrono::milliseconds startup_pause{50}; // until the OPERATIONS actor is there

struct moves_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  std::set<std::string> interrupted = {};   // operations from before this actor that it has not resumed yet
  std::map<std::string, job_ptr> jobs = {}; // by operation
  std::set<std::string> busy = {};          // the entities of the jobs that work on a member or the cluster
  std::set<std::string> completing = {};    // keys of moves without a job
  std::shared_ptr<load_monitor> load = {};
};
using moves_ptr = std::shared_ptr<moves_data>;

std::shared_ptr<const header> job_header(const header& asked, const std::string& operation) {
  auto head = std::make_shared<header>(header{asked.who, asked.project});
  head->who.level = trust::full;
  head->parent = operation;
  return head;
}

void complete_abandoned_moves(const moves_ptr& me);

/// Returns the job, and what ends it.
std::pair<job_ptr, job_then> add_job(const moves_ptr& me, const operation_record& record, const header& asked) {
  auto id = id_of(record), entity = record.read([](auto op) { return text(op.getEntity()); });
  auto job = me->jobs[id] = std::make_shared<cluster_job>(cluster_job{me->with, me->self, job_header(asked, id)});
  return {job, [me, id, entity](const outcome<void>& done) {
            me->jobs.erase(id);
            me->busy.erase(entity);
            send(me->self, me->with.find(role::operations), finish_live{id, done});
            complete_abandoned_moves(me);
          }};
}

operation_record forecast_of(const services& with, const job_request& request) {
  auto& live = request.operation;
  saga shown{live.kind,   live.description, live.head, live.resources,
             live.entity, live.metadata,    true,      steps_of_plan(request.plan)};
  auto records = with.db.read();
  auto refusals = refusals_of_plan(request.plan);
  return changed(make_forecast(shown, make_operation_id(own_member(records)), own_name(records, {}), records),
                 [&](schema::Operation::Builder op) {
                   auto list = op.getPlan().initRestrictions(static_cast<unsigned>(refusals.size()));
                   for (unsigned i = 0; i < list.size(); ++i) {
                     list[i].setCode(static_cast<uint16_t>(refusals[i].code));
                     list[i].setMessage(refusals[i].message);
                     list[i].setEntity(refusals[i].entity);
                   }
                 });
}

const char* why_busy(std::string_view kind) {
  if (kind == "cluster.rebalance") return "The cluster is already being rebalanced";
  return kind == "cluster.heal" ? "The member's instances are already failing over"
                                : "The member is already being evacuated or restored";
}

void start_job(const moves_ptr& me, outcome<job_request> request,
               const std::function<void(const outcome<operation_record>&)>& then) {
  if (!request) return then(tl::unexpected{request.error()});
  auto& live = request->operation;
  if (!live.head->request_id.empty())
    return then(fail(fault::unsupported, "Moves and copies between cluster members do not support an Idempotency-Key"));
  if (live.head->plan) return then(forecast_of(me->with, *request));
  if (live.entity.starts_with("cluster") && !me->busy.insert(live.entity).second)
    return then(fail(fault::busy, why_busy(live.kind)));
  live.type = schema::Operation::Class::TASK;
  ask<operation_record>(me->self, me->with.find(role::operations), live,
                        [me, then, request](const outcome<operation_record>& record) {
                          then(record);
                          if (!record) return void(me->busy.erase(request->operation.entity));
                          auto [job, end] = add_job(me, *record, *request->operation.head);
                          request->run(job, end);
                        });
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

void watch_load(const moves_ptr& me) {
  auto timer = std::make_shared<rebalance_timer>(me->with, me->self);
  auto begin = [weak = std::weak_ptr{me}](job_request request, const job_then& refused) {
    start_job(weak.lock(), std::move(request), [refused](const outcome<operation_record>& record) {
      if (!record) refused(tl::unexpected{record.error()});
    });
  };
  me->load = std::make_shared<load_monitor>(me->with, me->self, [timer, begin] { timer->check(begin); });
  me->load->watch();
}

// It ends with the daemon, and each of its two operations is complete or undone then.
answers<operation_record> begin_volume_copy(const moves_ptr& me, const create_volume& request) {
  auto copy = plan_copy_from_member(me->with.db.read(), request);
  if (!copy) return copy.error();
  if (copy->operation.head->plan || !copy->operation.head->request_id.empty())
    return error{fault::unsupported,
                 "A copy of a volume between cluster members supports neither plans nor an Idempotency-Key"};
  copy->operation.type = schema::Operation::Class::TASK;
  auto promise = promise_of(me->self);
  auto begun = [me, promise, copy](const outcome<operation_record>& record) {
    answer(promise, record);
    if (!record) return;
    auto head = std::make_shared<header>(*copy->operation.head);
    head->parent = id_of(*record);
    auto end = [&with = me->with, head](const outcome<void>& done) {
      post(with.find(role::operations), finish_live{head->parent, done});
    };
    if (!me->threads.submit([&with = me->with, head, end, work = copy->work] { end(work({with, head})); }))
      end(fail(fault::busy, "Too many copies are waiting; try again"));
  };
  ask<operation_record>(me->self, me->with.find(role::operations), copy->operation, begun);
  return promise;
}

// ---- after a restart

void after_operations(const moves_ptr& me, std::vector<std::string> ids, const std::function<void()>& then) {
  if (ids.empty()) return then();
  await_operation last{std::move(ids.back())};
  ids.pop_back();
  ask<operation_record>(me->self, me->with.find(role::operations), last,
                        [me, ids, then](const outcome<operation_record>&) { after_operations(me, ids, then); });
}

std::vector<std::string> unfinished_children(const snapshot& records, const std::string& parent) {
  auto ids = keys_of(records, table::journal);
  std::erase_if(ids, [&](const std::string& id) {
    auto record = load<schema::Operation>(records, table::operations, id);
    return !record || record->read([&](auto op) { return view(op.getParent()) != parent; });
  });
  return ids;
}

void resume_interrupted(const moves_ptr& me, const std::string& id) {
  auto record = load<schema::Operation>(me->with.db.read(), table::operations, id);
  if (!record || !me->with.db.read().get(table::journal, id)) return;
  header asked;
  record->read([&](schema::Operation::Reader op) {
    asked.project = text(op.getProject());
    asked.who.username = text(op.getOwner().getUsername());
    asked.who.address = text(op.getOwner().getAddress());
  });
  auto added = add_job(me, *record, asked);
  added.first->is_cancelled = state_of(*record) == schema::Operation::State::CANCELLING;
  if (!is_clustered(me->with.db.read())) return added.second(fail(fault::cancelled, "The server has left its cluster"));
  log().info("Resuming the operation {}", id);
  after_operations(me, unfinished_children(me->with.db.read(), id),
                   [added, record] { resume_job(added.first, *record, added.second); });
}

// A move whose job has ended is its source's to complete, or the leader's while the source is offline. An instance
// that is on an offline member waits for that member, or for a failover.
bool is_abandoned(const moves_data& me, const snapshot& records, schema::InstanceMove::Reader move) {
  auto operation = text(move.getOperation());
  if (me.jobs.contains(operation) || me.interrupted.contains(operation)) return false;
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
    auto head = job_header({}, move.read([](auto m) { return text(m.getOperation()); }));
    resume_move(std::make_shared<cluster_job>(cluster_job{me->with, me->self, head}), move, false,
                [me, key](const outcome<void>& done) {
                  me->completing.erase(key);
                  if (!done) log().warn("The {} has ended: {}", key, done.error().message);
                });
  }
}

// Not before the member knows what has become of its earlier commits.
void take_up_work(const moves_ptr& me) {
  auto now = me->with.cluster->now();
  if (is_clustered(me->with.db.read()) ? !now.current || now.leader == 0 : me->interrupted.empty()) return;
  if (!me->with.find(role::operations)) return send_later(me->self, startup_pause, standing_changed{});
  for (auto& id : std::exchange(me->interrupted, {})) resume_interrupted(me, id);
  complete_abandoned_moves(me);
}

void find_interrupted(moves_data& me) {
  auto records = me.with.db.read();
  for (auto& id : keys_of(records, table::journal))
    if (auto record = load<schema::Operation>(records, table::operations, id); record && is_cluster_job(*record)) {
      me.interrupted.insert(id);
      me.busy.insert(record->read([](auto op) { return text(op.getEntity()); }));
    }
}

} // namespace

caf::behavior moves(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  auto me = std::make_shared<moves_data>(moves_data{with, self, threads});
  find_interrupted(*me);
  take_up_work(me);
  watch_load(me);
  return handlers{
      [me](const move_to_member& request) { return begin_job(me, plan_job(me->with, me->self, request)); },
      [me](const copy_to_member& request) { return begin_job(me, plan_job(me->with, request)); },
      [me](const envelope<schema::ClusterMemberStatePost>& request) {
        return begin_job(me, plan_job(me->with, request));
      },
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
        take_up_work(me);
        me->load->watch();
      },
      [me](const step_interrupt& stop) {
        if (auto job = me->jobs.find(stop.operation()); job != me->jobs.end()) job->second->cancel();
      },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const step_promise& promise) {
          auto job = me->jobs.find(act.head->parent);
          perform_departure(me->self, me->with, act, job == me->jobs.end() ? nullptr : job->second, promise);
        });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo,
                       [me, undo](const undo_promise& promise) { undo_departure(me->self, me->with, undo, promise); });
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
