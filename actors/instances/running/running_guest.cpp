#include "actors/instances/running/running_guest.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/health_probe.hpp"
#include "actors/instances/running/conditions.hpp"
#include "actors/instances/running/guest_observer.hpp"
#include "actors/instances/running/health_monitor.hpp"
#include "backends/instance/lxcfs_follower.hpp"
#include "messages/time.hpp"
#include "runtime/process.hpp"

namespace troupe {

running_guest::running_guest(instance& owner, std::shared_ptr<guest_devices> its_devices)
    : devices{std::move(its_devices)}, me_{owner} {}

running_guest::~running_guest() = default;

void running_guest::record_processes(const boot_result& processes) {
  was_ready_ = false;
  me_.status.edit([&](schema::InstanceStatus::Builder status) {
    status.setLeader(processes.leader);
    status.setMonitor(processes.monitor);
    status.setMonitorStart(processes.monitor_start);
    status.setBootId(boot_id());
    status.setBootedAt(now_ns());
    status.setLastUsedAt(now_ns());
    status.setReady(false);
    status.setGoneDown(false);
    status.disownStartError();
  });
}

void running_guest::watch(boot_result& processes, std::function<void()> exited, std::function<void()> init_exited) {
  auto& loop = me_.services.io;
  if (processes.leader_pidfd && processes.leader != processes.monitor)
    init_watch_ = std::make_unique<exit_watch>(loop, std::move(processes.leader_pidfd), std::move(init_exited));
  if (processes.monitor_pidfd)
    monitor_watch_ = std::make_unique<exit_watch>(loop, std::move(processes.monitor_pidfd), std::move(exited));
}

// ---- conditions

void running_guest::observe_start(const config_map& config, bool is_resumed) {
  set_boot_config(me_, config);
  observe_boot(config, is_resumed);
}

void running_guest::observe_reboot() { observe_boot(me_.expanded_config(), false); }

void running_guest::observe_boot(const config_map& config, bool is_resumed) {
  edit_conditions(me_, [](conditions_builder conditions) {
    conditions.disownHealth();
    conditions.disownHealthMessage();
    conditions.setOomKills(0);
  });
  health_.reset();
  configure_probes(config);
  observer_ = std::make_unique<guest_observer>(me_, *devices, is_resumed, observer_.get());
}

void running_guest::adopt() {
  check_invariant(!is_observed(), "a guest is adopted once");
  devices->adopt();
  observer_ = std::make_unique<guest_observer>(me_, *devices, false, nullptr);
  follow_config();
}

void running_guest::stop_observing() {
  monitor_watch_.reset();
  init_watch_.reset();
  observer_.reset();
  health_.reset();
}

void running_guest::follow_config() {
  if (!is_observed() || !me_.spec()) return;
  const auto config = me_.expanded_config();
  const bool has_other_pending_keys = update_pending_restart(me_, config);
  const bool has_other_health = configure_probes(config);
  if (has_other_pending_keys || has_other_health) me_.status.commit_after_operations();
}

/// Starts, replaces or ends the monitor. Returns whether the health in the status has changed.
bool running_guest::configure_probes(const config_map& config) {
  const auto settings = probe_settings_of(config);
  if (health_ && health_->settings() == settings) return false;

  const bool is_other_probe = health_ && !have_same_probes(health_->settings(), settings);
  health_ = has_probe(settings) ? std::make_unique<health_monitor>(me_, settings) : nullptr;
  const bool has_health = me_.status.view()->getConditions().getHealth().size() > 0;
  if (!is_other_probe && has_health == (health_ != nullptr)) return false;
  set_health(me_, health_ ? "starting" : "");
  return true;
}

void running_guest::sample_conditions() {
  if (observer_) observer_->request_sample();
}

void running_guest::note_abandoned_stop(bool keeps_ephemeral) {
  is_kept_after_exit_ = keeps_ephemeral;
  if (health_) health_->postpone_restart();
}

void running_guest::renew_lxcfs() {
  auto* follower = lxcfs_follower::of(me_.driver());
  if (follower == nullptr) return;
  me_.fibers.run([&me = me_, follower, container = live_process_of(me_, devices->live())] {
    const auto renewed = me.inside_guest([&] { return follower->renew_lxcfs(container); });
    if (!renewed && renewed.error().code != fault::wrong_state)
      log().error("Instance {}: {}", me.id(), renewed.error().message);
  });
}

// ---- the exit

void running_guest::note_exit_reason(const std::string& reason, bool is_panic) {
  const bool has_panicked =
      is_panic || reason == "guest-panic" || (announced_exit_ && announced_exit_->kind == "panic");
  const auto* kind = has_panicked ? "panic" : reason == "host-signal" ? "signal" : "poweroff";
  announced_exit_ = {.kind = kind, .vm_reason = reason};
}

exit_cause running_guest::exit_cause() {
  if (!me_.is_vm()) return container_exit_cause(me_, observer_ && observer_->has_recent_oom_kill());
  return announced_exit_.value_or(troupe::exit_cause{.kind = "signal", .vm_reason = "its process was killed"});
}

} // namespace troupe
