#include "actors/instances/instance_halt.hpp"

#include "actors/config/application.hpp"
#include "actors/devices/host_device.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/host/host_change.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/instance_undo.hpp"
#include "actors/instances/migrated_vm.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "messages/far_time.hpp"
#include "runtime/base/text.hpp"
#include "runtime/log.hpp"

#include <csignal>

namespace troupe {
namespace {

constexpr std::chrono::milliseconds first_pause{20}, last_pause{1000}; // between requests that nobody hears

pid_t leader_of(const instance_ptr& me) {
  return static_cast<pid_t>(me->status.read([](auto s) { return s.getLeader(); }));
}

void kill(const instance_ptr& me) {
  on_urgent_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), leader = leader_of(me), links = host_links_of(*me)] {
        auto killed = driver.kill(key, leader);
        // The kernel takes some 25 ms for a link, as long as for the processes: both at once, not one after the other.
        if (killed) remove_links(links);
        return killed;
      },
      [me](const outcome<void>& killed) {
        if (!killed && me->halting.pending() && me->now == instance_state::STOPPING)
          give_up_halting(me, killed.error());
      });
}

/// An init that has only just been started would not hear it: then it is asked again, and only the first request's
/// failure is the stop's, as the instance may be about to be gone.
void ask_to_stop(const instance_ptr& me, bool first, std::chrono::milliseconds pause = first_pause) {
  on_urgent_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), leader = leader_of(me), first] {
        auto awake = first ? driver.unfreeze(key) : outcome<void>{};
        return awake.and_then([&] { return driver.request_stop(key, leader); });
      },
      [me, first, pause, life = me->life](const outcome<void>& asked) {
        if (asked || life != me->life || !is_asked_to_stop(*me)) return;
        if (asked.error().code != fault::busy) return first ? give_up_halting(me, asked.error()) : void();
        send_later(me->self, pause, resume{[me, pause, life] {
                     if (life == me->life && is_asked_to_stop(*me))
                       ask_to_stop(me, false, std::min(2 * pause, last_pause));
                   }});
      });
}

// The kernel drops a signal for which process 1 has no handler, so the application is killed if it does not end.
void stop_application(const instance_ptr& me, const config_map& config) {
  auto kill_if_late = [me, life = me->life] {
    if (life != me->life || !is_asked_to_stop(*me)) return;
    log().warn("Instance {} did not stop within oci.stop_timeout, and is killed", me->id());
    me->halt_forced = true;
    send_later(me->self, std::chrono::seconds{force_patience}, halt_timeout{life, true});
    kill(me);
  };
  send_later(me->self, std::chrono::seconds{parse_number<int>(get(config, "oci.stop_timeout")).value_or(10)},
             resume{kill_if_late});
  on_urgent_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), leader = leader_of(me),
       signal = parse_signal(config.at("oci.stop_signal"))] {
        auto sent = driver.signal_stop(key, leader, signal.value_or(SIGTERM));
        static_cast<void>(driver.unfreeze(key)); // fails if it has just ended
        return sent;
      },
      [me, life = me->life](const outcome<void>& sent) {
        if (!sent && life == me->life && is_asked_to_stop(*me)) give_up_halting(me, sent.error());
      });
}

} // namespace

void halt(const instance_ptr& me, const step_act& step, step_promise promise) {
  if (step.arg("action") == "abandon") return abandon_migrated(me, promise);
  me->quick_exits = 0;
  if (std::exchange(me->awaits_restart, false)) set_gone_down(me, false);
  // It has ended since this was asked for, or the step is repeated after a crash.
  if (step.arg("action") == "stop" && is_down(*me)) return promise.deliver(step_done{result_with(me, "")});
  // The thread that sends the instance may ask when its departure has failed, and then nobody would start it again.
  if (step.arg("departs") == "true" &&
      !me->with.db.read().get(table::counters, departure_mark(in_project(me->project, me->name))))
    return promise.deliver(error{fault::cancelled, "The move of the instance has ended"});
  bool force = step.arg("force") == "true";
  if (me->now == instance_state::STARTING && force) {
    me->boot_abandoned = true;
    me->halting = promise;
    me->halted_by = step.head;
    me->halt_forced = true;
    send_later(me->self, std::chrono::seconds{force_patience}, halt_timeout{me->life, true});
    return;
  }
  if (!move(me, force ? trigger::force_stop : trigger::stop))
    return promise.deliver(error{fault::wrong_state, std::string{words_of(me->now).refusal}});
  if (me->halting.pending())
    me->halting.deliver(error{fault::cancelled, "The operation was superseded by a forced stop"});
  me->halting = promise;
  me->halted_by = step.head;
  me->halt_forced = force;
  me->halts_for_restart = step.arg("action") == "restart";
  auto timeout = std::strtoll(std::string{step.arg("timeout")}.c_str(), nullptr, 10);
  if (force) timeout = force_patience;
  if (timeout >= 0) send_later(me->self, bounded_wait(timeout), halt_timeout{me->life, force});
  if (force) return kill(me);
  auto config = with_image_defaults(expanded_config_of(*me));
  is_application(config) && !me->is_machine() ? stop_application(me, config) : ask_to_stop(me, true);
}

void repeat_stop(const instance_ptr& me) {
  if (is_asked_to_stop(*me)) ask_to_stop(me, false);
}

} // namespace troupe
