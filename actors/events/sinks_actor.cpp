#include "actors/events/sinks.hpp"

#include "actors/events/sink.hpp"
#include "actors/events/sink_tasks.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct sinks_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  child_set all;
};
using sinks_ptr = std::shared_ptr<sinks_data>;

bool is_recorded(const sinks_ptr& me, const std::string& name) {
  return me->with.db.read().get(table::sinks, name).has_value();
}

void start(const sinks_ptr& me, const std::string& name) {
  auto start = [&with = me->with, &threads = me->threads, name](caf::event_based_actor* child) {
    return sink(child, with, threads, name);
  };
  me->all.start(name, start);
}

void start_recorded(const sinks_ptr& me) {
  me->with.db.read().scan(table::sinks, "", [&](std::string_view name, std::string_view) {
    start(me, std::string{name});
    return true;
  });
}

// What the deleted sink had of its own. Its actor has ended, so nothing of it comes behind.
void forget_state(const sinks_ptr& me, const std::string& name, const step_promise& promise) {
  for (const auto& kind : {sink_fails, sink_bounces, sink_has_dead_letters, sink_filter_is_dead})
    resolve_warning(me->with, kind, "", "/1.0/sinks/" + name);
  batch change;
  change.writes.push_back(erase(table::sink_statuses, name));
  me->with.db.read().scan(table::dead_letters, dead_letters_of(name), [&](std::string_view key, std::string_view) {
    change.writes.push_back(erase(table::dead_letters, std::string{key}));
    return true;
  });
  commit(me->self, me->with, change, [promise](const outcome<void>& done) { answer_step(promise, done); });
}

// `before` has ended: the record as it is now holds from here on.
void go_on(const sinks_ptr& me, const std::string& name, const caf::actor& before, const step_promise& promise) {
  bool replaced = me->all.find(name) && me->all.find(name) != before; // by a change that came at the same time
  if (!is_recorded(me, name)) {
    if (!replaced) me->all.forget(name);
    return forget_state(me, name, promise);
  }
  if (!replaced) start(me, name);
  promise.deliver(step_done{});
}

void apply(const sinks_ptr& me, const saga_step& step, const step_promise& promise) {
  auto name = text(arguments_of<mail::SinkStep>(step)->getSink());
  if (me->all.is_delayed(name)) me->all.stop(name); // it has written nothing, and the change may repair it
  auto before = me->all.find(name);
  if (!before) return go_on(me, name, {}, promise);
  // An error says that it has ended by itself.
  auto stopped = [me, name, before, promise](const outcome<void>&) { go_on(me, name, before, promise); };
  ask<void>(me->self, before, stop_sink{}, stopped);
}

answers<operation_record> begin_deleting(const sinks_ptr& me, const delete_dead_letters& request) {
  if (!is_recorded(me, request.sink)) return error{fault::not_found, "Sink not found"};
  auto plan = std::make_shared<saga>(saga{"sink.update", "Deleting dead letters", request.head});
  plan->entity = "sink/" + request.sink;
  erase_all(plan->commit, me->with.db.read(), table::dead_letters, dead_letters_of(request.sink));
  header server_wide{.who = request.head->who, .project = ""};
  plan->commit.events.push_back(lifecycle_event(server_wide, "sink", request.sink, "sink-dead-letters-deleted",
                                                "/1.0/sinks/" + request.sink,
                                                {{"count", std::to_string(plan->commit.writes.size())}}));
  auto promise = promise_of(me->self);
  ask<operation_record>(me->self, me->with.find(role::operations), begin_saga{plan},
                        [me, request, promise](const outcome<operation_record>& done) {
                          if (done && !request.head->plan)
                            resolve_warning(me->with, sink_has_dead_letters, "", "/1.0/sinks/" + request.sink);
                          answer(promise, done);
                        });
  return promise;
}

answers<operation_record> begin_task(const sinks_ptr& me, const run_sink_task& request) {
  if (!is_recorded(me, request.sink)) return error{fault::not_found, "Sink not found"};
  auto running = me->all.find(request.sink);
  if (!running) return error{fault::busy, "The sink is starting; try again"};
  auto promise = promise_of(me->self);
  using writer_ptr = std::shared_ptr<sink_writer>;
  ask<writer_ptr>(me->self, running, get_sink_writer{}, [me, request, promise](const outcome<writer_ptr>& writer) {
    writer ? begin_sink_task(me->self, me->with, request, *writer, promise) : promise.deliver(writer.error());
  });
  return promise;
}

} // namespace

caf::behavior sinks(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  auto me = std::make_shared<sinks_data>(sinks_data{with, self, threads, {self, with, "sink"}});
  start_recorded(me);
  me->all.supervise([me](const std::string& name, bool failed) {
    if (failed && is_recorded(me, name)) start(me, name);
  });
  return handlers{
      [me](const delete_dead_letters& request) { return begin_deleting(me, request); },
      [me](const run_sink_task& request) { return begin_task(me, request); },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act,
                       [me, step = act.step()](const auto& promise) { apply(me, step, promise); });
      },
      [me](standing_changed) {
        for (auto& [name, each] : me->all.all()) send(me->self, each, standing_changed{});
      },
      [](const step_undo&) {},
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
