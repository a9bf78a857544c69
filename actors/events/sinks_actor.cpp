#include "actors/events/sinks.hpp"

#include "actors/events/sink.hpp"
#include "actors/events/sink_tasks.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

class sinks_actor {
public:
  sinks_actor(caf::event_based_actor* self, services& with, blocking_pool& threads)
      : self_{self}, with_{with}, threads_{threads}, children_{self, with, "sink"}, fibers_{self} {
    const auto names = keys_of(with.db.read(), table::sinks);
    for (const auto& name : names) start(name);
    children_.supervise([this](const std::string& name, bool has_failed) {
      if (has_failed && is_recorded(name)) start(name);
    });
  }

  handlers messages() {
    return handlers{
        [this](const delete_dead_letters& request) {
          return fibers_.reply_with([this, request] { return begin_deleting(request); });
        },
        [this](const run_sink_task& request) {
          return fibers_.reply_with([this, request] { return begin_task(request); });
        },
        [this](const step_act& act) {
          return fibers_.reply_in_turn(with_, act, [this, act] {
            return as_step_reply(follow_record(text(arguments_of<mail::SinkStep>(act.step())->getSink())));
          });
        },
        [](const step_undo&) {},
        [this](standing_changed) {
          for (const auto& [name, child] : children_.all()) send(self_, child, standing_changed{});
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  bool is_recorded(const std::string& name) const { return with_.db.read().get(table::sinks, name).has_value(); }

  void start(const std::string& name) {
    children_.start(name, [&with = with_, &threads = threads_, name](caf::event_based_actor* child) {
      return sink(child, with, threads, name);
    });
  }

  /// Stops the sink's actor, and starts a new one if the sink still exists.
  outcome<void> follow_record(const std::string& name) {
    if (children_.is_delayed(name)) children_.stop(name); // it has written nothing, and the change may repair it
    const auto former = children_.find(name);
    if (former) static_cast<void>(await_reply<void>(self_, former, stop_sink{})); // an error: it has ended by itself
    const auto current = children_.find(name);
    const bool is_replaced = current && current != former; // by a change that came at the same time
    if (is_recorded(name)) {
      if (!is_replaced) start(name);
      return {};
    }
    if (!is_replaced) children_.forget(name);
    return erase_state(name);
  }

  // The sink's actor has ended, so it writes nothing after this.
  outcome<void> erase_state(const std::string& name) {
    for (const auto& kind : {sink_fails, sink_bounces, sink_has_dead_letters, sink_filter_is_dead})
      resolve_warning(with_, kind, "", "/1.0/sinks/" + name);
    batch change{.writes = {erase(table::sink_statuses, name)}};
    erase_all(change, with_.db.read(), table::dead_letters, dead_letters_of(name));
    return await_commit(self_, with_, change);
  }

  outcome<operation_record> begin_deleting(const delete_dead_letters& request) {
    if (!is_recorded(request.sink)) return fail(fault::not_found, "Sink not found");
    const auto url = "/1.0/sinks/" + request.sink;
    const auto plan = std::make_shared<saga>(saga{"sink.update", "Deleting dead letters", request.head});
    plan->entity = "sink/" + request.sink;
    erase_all(plan->commit, with_.db.read(), table::dead_letters, dead_letters_of(request.sink));
    const header server_wide{.who = request.head->who, .project = ""};
    plan->commit.events.push_back(lifecycle_event(server_wide, "sink", request.sink, "sink-dead-letters-deleted", url,
                                                  {{"count", std::to_string(plan->commit.writes.size())}}));
    auto record = TRY(begin_operation(self_, with_, plan));
    if (!request.head->plan) resolve_warning(with_, sink_has_dead_letters, "", url);
    return record;
  }

  outcome<operation_record> begin_task(const run_sink_task& request) {
    if (!is_recorded(request.sink)) return fail(fault::not_found, "Sink not found");
    const auto child = children_.find(request.sink);
    if (!child) return fail(fault::busy, "The sink is starting; try again");
    const auto writer = TRY(await_reply<std::shared_ptr<sink_writer>>(self_, child, get_sink_writer{}));
    return begin_sink_task(fibers_, with_, request, writer);
  }

  caf::event_based_actor* const self_;
  services& with_;
  blocking_pool& threads_;
  child_set children_;
  actor_fibers fibers_;
};

} // namespace

caf::behavior sinks(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  return make_actor_state<sinks_actor>(self, with, threads).messages();
}

} // namespace troupe
