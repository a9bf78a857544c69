#include "actors/config/application.hpp"
#include "actors/devices/host_device.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/launch.hpp"
#include "actors/instances/running/network_ports.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/instances/stop_grace.hpp"

#include <csignal>

// A stop signals or kills the guest, and waits. exit.cpp notices the exit, and gives the stop its result.

namespace troupe {
namespace {

using namespace std::chrono_literals;

constexpr auto killed_patience = 10s;      // that killed processes have, before those that block them are removed
constexpr auto older_commit_patience = 2s; // that a forced stop waits for the commit of the guest's start
constexpr auto first_signal_pause = 20ms, last_signal_pause = 1000ms;

outcome<void> signal_application(const instance& me, pid_t init, const config_map& config) {
  const int signal = parse_signal(with_image_defaults(config).at("oci.stop_signal")).value_or(SIGTERM);
  return me.urgent([&driver = me.driver(), key = me.key(), init, signal] {
    auto sent = driver.signal_stop(key, init, signal);
    static_cast<void>(driver.unfreeze(key)); // it fails if the application has just exited
    return sent;
  });
}

outcome<void> request_shutdown(const instance& me, pid_t init) {
  return me.urgent([&driver = me.driver(), key = me.key(), init] { return driver.request_stop(key, init); });
}

// An init that has only just started has no signal handler yet, and the driver answers "busy". Nothing reports when it
// gets one. Later attempts may fail because the guest is exiting, so only the first error counts.
outcome<void> signal_system(const instance& me, pid_t init) {
  auto sent = me.urgent([&driver = me.driver(), key = me.key(), init] {
    return driver.unfreeze(key).and_then([&] { return driver.request_stop(key, init); });
  });
  const auto is_too_early = [&] { return !sent && sent.error().code == fault::busy; };
  if (!is_too_early()) return sent;
  for (auto pause = first_signal_pause; is_too_early(); pause = std::min(2 * pause, last_signal_pause)) {
    pause_for(pause);
    sent = request_shutdown(me, init);
  }
  return {};
}

} // namespace

outcome<step_result> lifecycle::stop(pending_stop request, const stop_options& options) {
  const bool was_starting = me_.state.is(instance_state::STARTING);
  me_.restarts.cancel();
  if (options.force) {
    const auto arriving = arriving_stops_.add_user();
    await_start_or_kill();
    me_.status.await_pending_commits(older_commit_patience, request.operation);
  }
  // The guest has exited since the stop was planned, or the step is repeated after a crash. A restart is then refused
  // below, unless it has interrupted a start.
  if (me_.state.is_down() && (was_starting || !request.is_restart)) return me_.status.hand_to(request.operation);

  const auto change = options.force ? trigger::force_stop : trigger::stop;
  TRY(me_.state.check_allows(change));
  if (const auto earlier = me_.state.stop())
    earlier->result = fail(fault::cancelled, "The operation was superseded by a forced stop");
  const auto stop = std::make_shared<pending_stop>(std::move(request));
  const auto is_over = [&] { return stop->result.has_value(); };
  me_.state.enter(change, stopping_state{me_.state.guest(), stop});

  if (!options.force) {
    const auto config = me_.expanded_config();
    const auto deadline = deadline_of(options, config);
    stop->ends_by_kill = deadline.kills;
    const auto exited = shut_down(me_.status.init_pid(), config, deadline.after, is_over);
    if (!exited && deadline.kills) log().warn("Instance {} is killed: {}", me_.id(), exited.error().message);
    if (!exited && !deadline.kills) give_up_stop(exited.error());
  }
  if (!is_over()) {
    const auto killed = kill(*stop);
    if (!killed) give_up_stop(killed.error());
  }

  check_invariant(is_over() && me_.state.stop() != stop, "a stop returns only when it is over");
  return std::move(*stop->result);
}

// A driver's start cannot be interrupted, so the stop waits for it. If it hangs, its processes are killed.
void lifecycle::await_start_or_kill() {
  auto* starting = std::get_if<starting_state>(&me_.state.state_);
  if (starting == nullptr) return;
  starting->has_forced_stop = true;
  me_.state.notify();

  const auto has_ended = [this] { return !me_.state.has_waiting_forced_stop(); };
  if (me_.state.wait_until(has_ended, killed_patience)) return;
  static_cast<void>(me_.urgent([&driver = me_.driver(), key = me_.key()]() -> outcome<void> {
    driver.sweep(key);
    return {};
  }));
  me_.state.wait_until(has_ended);
}

/// Sends the stop signal, and waits until `has_ended`. It succeeds if and only if that holds.
outcome<void> lifecycle::shut_down(pid_t init, const config_map& config,
                                   std::optional<std::chrono::nanoseconds> timeout,
                                   const std::function<bool()>& has_ended) {
  outcome<void> sent;
  actor_fibers signalling{me_.actor}; // the time runs also while the driver hangs
  signalling.run([&] {
    sent = is_application(config) && !me_.is_vm() ? signal_application(me_, init, config) : signal_system(me_, init);
    me_.state.notify();
  });
  me_.state.wait_until([&] { return has_ended() || !sent; }, timeout);
  if (has_ended()) return {};
  TRY(sent);
  return fail(fault::timed_out, "Failed shutting down instance, status is \"Running\": it did not stop in time");
}

/// Kills the guest, and waits for the end of the stop. It succeeds if and only if the stop is over.
outcome<void> lifecycle::kill(const pending_stop& stop) {
  check_invariant(me_.state.stop().get() == &stop, "only the current stop kills");
  std::get<stopping_state>(me_.state.state_).is_killed = true;

  outcome<void> sent;
  const auto is_decided = [&] { return stop.result || !sent; };
  actor_fibers killing{me_.actor};
  killing.run([&] {
    sent = send_sigkill_and_remove_nics();
    me_.state.notify();
  });
  if (!me_.state.wait_until(is_decided, killed_patience)) {
    const auto status = me_.status.view();
    const instance_found processes{status->getLeader(), status->getMonitor(), status->getMonitorStart()};
    sent = me_.urgent(
        [&processes, &driver = me_.driver(), key = me_.key()] { return driver.end_by_force(key, processes); });
    me_.state.wait_until(is_decided);
  }
  return stop.result ? outcome<void>{} : sent;
}

outcome<void> lifecycle::send_sigkill() {
  return me_.urgent(
      [&driver = me_.driver(), key = me_.key(), init = me_.status.init_pid()] { return driver.kill(key, init); });
}

// The kernel takes as long to remove an interface as to end the processes, so both happen at the same time.
outcome<void> lifecycle::send_sigkill_and_remove_nics() {
  return me_.urgent([&driver = me_.driver(), key = me_.key(), init = me_.status.init_pid(),
                     links = host_links_of(me_, possible_nics(me_)), cleanup = cleanups_.add_user()] {
    auto killed = driver.kill(key, init);
    if (killed) remove_links(links);
    return killed;
  });
}

// The guest may still exit. That then counts as an exit that nobody has asked for.
void lifecycle::give_up_stop(const error& cause) {
  const auto stop = me_.state.stop();
  check_invariant(stop && !stop->result, "only a stop that waits is given up");
  stop->result = tl::unexpected{cause};
  me_.state.guest()->note_abandoned_stop(stop->keeps_ephemeral);
  me_.state.enter(trigger::still_running, running_state{me_.state.guest()});
}

void lifecycle::cancel_stop(const std::string& operation) {
  const auto stop = me_.state.stop();
  if (stop && stop->operation == operation && !me_.state.is_killed())
    give_up_stop({fault::cancelled, "The stop was cancelled"});
}

void lifecycle::undo_stop() {
  const auto stored = me_.stored_status();
  const bool is_committed = stored && stored->view()->getState() == instance_state::STOPPED;
  if (!me_.state.is(instance_state::STOPPED) || is_committed) return;
  me_.status.add_event(me_.event("instance-stopped"));
  me_.status.commit();
}

void lifecycle::repeat_stop_signal() {
  if (!me_.state.stop() || me_.state.is_killed()) return;
  me_.fibers.run([this] { static_cast<void>(request_shutdown(me_, me_.status.init_pid())); });
}

outcome<void> lifecycle::abandon_migrated_vm() {
  if (me_.state.is_down()) return {};
  TRY(me_.state.check_allows(trigger::force_stop));
  const auto guest = me_.state.guest();
  me_.state.enter(trigger::force_stop, stopping_state{guest, me_.state.stop(), true});
  me_.status.edit([](schema::InstanceStatus::Builder status) { status.setReason(migrated_reason); });

  auto marked = me_.status.commit_and_wait();
  if (me_.state.guest() == guest) TRY(send_sigkill());
  return marked;
}

} // namespace troupe
