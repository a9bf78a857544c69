#include "actors/instances/actor/state_machine.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "messages/time.hpp"
#include "runtime/process.hpp"

namespace troupe {
namespace {

instance_state state_in_api(const stopped_state&) { return instance_state::STOPPED; }
instance_state state_in_api(const starting_state&) { return instance_state::STARTING; }
instance_state state_in_api(const running_state& running) { return running.phase; }
instance_state state_in_api(const stopping_state&) { return instance_state::STOPPING; }
instance_state state_in_api(const error_state&) { return instance_state::ERROR; }

void clear_processes(schema::InstanceStatus::Builder status) {
  status.setLeader(0);
  status.setMonitor(0);
  status.setMonitorStart(0);
  status.setReady(false);
}

} // namespace

instance_state state_machine::now() const {
  return std::visit([](const auto& current) { return state_in_api(current); }, state_);
}

guest_ptr state_machine::guest() const {
  return std::visit(
      [](const auto& current) -> guest_ptr {
        if constexpr (requires { current.guest; }) return current.guest;
        return nullptr;
      },
      state_);
}

std::shared_ptr<pending_stop> state_machine::stop() const {
  const auto* stopping = std::get_if<stopping_state>(&state_);
  return stopping != nullptr ? stopping->stop : nullptr;
}

bool state_machine::is_killed() const {
  const auto* stopping = std::get_if<stopping_state>(&state_);
  return stopping != nullptr && stopping->is_killed;
}

bool state_machine::has_waiting_forced_stop() const {
  const auto* starting = std::get_if<starting_state>(&state_);
  return starting != nullptr && starting->has_forced_stop;
}

outcome<void> state_machine::check_allows(trigger change) const {
  if (next(now(), change)) return {};
  return me_.refuse(fault::wrong_state, words_of(now()).refusal);
}

bool state_machine::wait_until(const std::function<bool()>& is_ready, std::optional<std::chrono::nanoseconds> timeout) {
  return is_ready() || changed_.wait_until(is_ready, timeout);
}

void state_machine::enter(trigger change, state next_state) {
  const auto from = now();
  const auto former_guest = guest();
  const auto former_stop = stop();
  state_ = std::move(next_state);

  check_invariant(next(from, change) == now(), "a transition is in the table of states");
  check_invariant(guest() || is_down() || is(instance_state::STARTING), "an instance that runs has a guest");
  check_invariant(!former_guest || guest() == former_guest || is(instance_state::STOPPED),
                  "an instance keeps its guest until it has stopped");

  if (former_guest && !guest()) former_guest->stop_observing();
  if (former_stop && former_stop != stop() && !former_stop->result)
    former_stop->result = fail(fault::wrong_state, std::string{words_of(now()).refusal});
  if (from != now()) record_transition(from);
  notify();
}

void state_machine::recover(instance_state recorded, state found) {
  check_invariant(std::holds_alternative<stopped_state>(state_), "an instance recovers before anything else");
  state_ = std::move(found);
  if (recorded != now()) record_transition(recorded);
}

void state_machine::record_transition(instance_state from) {
  me_.status.edit([&](schema::InstanceStatus::Builder status) {
    status.setState(now());
    status.setBootId(boot_id());
    if (const auto* failed = std::get_if<error_state>(&state_))
      status.setReason(failed->reason);
    else if (from == instance_state::ERROR || std::holds_alternative<running_state>(state_))
      status.disownReason();
    if (!is(instance_state::STOPPED)) return;
    clear_processes(status);
    if (from != instance_state::STARTING) status.setLastUsedAt(now_ns());
  });

  const std::string before{words_of(from).word}, after{words_of(now()).word};
  log().info("Instance {}: {} -> {}", me_.id(), before, after);
  me_.status.add_event(me_.event("instance-state-changed", {{"from", before}, {"to", after}}));
  me_.status.commit_events_soon();
}

} // namespace troupe
