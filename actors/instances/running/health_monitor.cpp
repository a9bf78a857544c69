#include "actors/instances/running/health_monitor.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/health_probe.hpp"
#include "actors/instances/running/conditions.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "messages/config_key.hpp"

namespace troupe {
namespace {

using namespace std::chrono_literals;

constexpr auto stable_health_time = 10min; // then the delay between restarts begins at zero again
constexpr auto slow_shutdown_time = 10min;

std::string health_of(const instance& me) { return text(me.status.view()->getConditions().getHealth()); }

void update_health_message(instance& me, const std::string& message) {
  if (view(me.status.view()->getConditions().getHealthMessage()) == message) return;
  edit_conditions(me, [&](conditions_builder conditions) { conditions.setHealthMessage(message); });
  me.status.commit_after_operations();
}

} // namespace

void set_health(instance& me, const std::string& health, const std::string& message) {
  edit_conditions(me, [&](conditions_builder conditions) {
    conditions.setHealth(health);
    conditions.setHealthMessage(message);
  });
}

health_monitor::health_monitor(instance& owner, config_map settings)
    : me_{owner}, settings_{std::move(settings)}, probes_{owner.actor} {
  probes_.start_after({}, [this] { probe(); });
}

void health_monitor::postpone_restart() { restart_postponed_until_ = clock::now() + slow_shutdown_time; }

// A guest that is paused cannot answer, so a probe counts only if there was no pause during it.
void health_monitor::probe() {
  check_invariant(me_.state.guest() != nullptr, "only a guest that runs is probed");
  if (me_.freezer.is_awake()) {
    const auto pauses = me_.freezer.pause_count();
    const auto result =
        await_task(keyed_submitter(*me_.services.probes, me_.project),
                   [&driver = me_.driver(), process = live_process_of(me_, me_.state.guest()->devices->live()),
                    settings = settings_, monitor = std::weak_ptr{alive_}] {
                     return monitor.expired() ? outcome<void>{} : run_health_probes(driver, process, settings);
                   });
    const bool was_awake = me_.freezer.is_awake() && me_.freezer.pause_count() == pauses;
    if (result && was_awake && !*me_.services.is_stopping) take_result(*result);
  }
  const auto interval = health_of(me_) == "starting" ? 1s : probe_setting(settings_, "health.interval") * 1s;
  probes_.start_after(interval, [this] { probe(); });
}

void health_monitor::take_result(const outcome<void>& result) {
  const auto before = health_of(me_);
  if (!result && before != "healthy") update_health_message(me_, result.error().message);
  if (!result && before == "starting" && time_in_this_health() < start_period_of(settings_)) return;
  failures_ = result ? 0 : failures_ + 1;
  if (!result && failures_ < probe_setting(settings_, "health.retries")) return;
  if (before == "healthy" && time_in_this_health() > stable_health_time) me_.restarts.note_stable_health();

  if (const std::string health = result ? "healthy" : "unhealthy"; health != before) {
    changed_at_ = clock::now();
    set_health(me_, health, result ? "" : result.error().message);
    const auto context = result ? config_map{} : config_map{{"reason", result.error().message}};
    me_.status.add_event(me_.event("instance-" + health, context));
    me_.status.commit_after_operations();
  }
  if (!result && is_restart_due(result.error())) restart_guest();
}

bool health_monitor::is_restart_due(const error& failure) const {
  // An agent that is too old for probes says nothing about the guest.
  if (failure.code == fault::unsupported || !is_true(get(settings_, "health.restart"))) return false;
  return !me_.changes.is_busy() && time_in_this_health() >= me_.restarts.health_restart_delay() &&
         clock::now() >= restart_postponed_until_;
}

// The guest's exit ends this monitor, so this returns only if the guest was not stopped.
void health_monitor::restart_guest() {
  me_.restarts.note_health_restart();
  if (const auto restarted = me_.change_state(stop_request(me_.project, graceful_stop, "restart")); !restarted)
    log().warn("The unhealthy instance {} is not restarted: {}", me_.id(), restarted.error().message);
  changed_at_ = clock::now();
}

} // namespace troupe
