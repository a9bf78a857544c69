#include "actors/instances/guest_observer.hpp"

#include "actors/instances/conditions.hpp"
#include "actors/instances/host/address_watch.hpp"
#include "actors/instances/host/machine_links.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/messaging/warnings.hpp"
#include "backends/instance/instance_driver.hpp"
#include "net/cidr.hpp"
#include "runtime/keyed_work.hpp"
#include "runtime/loop.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

struct guest_observer {
  using clock = std::chrono::steady_clock;

  std::shared_ptr<void> address_watch;
  std::unique_ptr<exit_watch> oom_watch;
  bool is_looking = false, looks_again = false, awaits_agent = false, has_sample_timer = false;
  bool had_report = false, has_warned = false, is_resumed = false;
  clock::time_point began = clock::now(), spent_until = {}, oom_seen = {};
};

namespace {

using namespace std::chrono_literals;

// A guest decides how often it changes. So each look and each event spends some of its time budget, and it has to wait
// when that is used up.
constexpr auto observation_budget = 600s, look_cost = 1s, condition_event_cost = 10s;
constexpr auto oom_kill_delay = 200ms; // cgroup v1 notifies before the kill
constexpr size_t guest_addresses_max = 32;
constexpr warning_kind not_observed{"Addresses of an instance are not watched", schema::Warning::Severity::MODERATE};

struct observation {
  outcome<std::vector<link_facts>> links;
  oom_watch oom = {};
  outcome<std::shared_ptr<void>> address_watch = {};
  bool has_report = false; // of a VM's agent
};

guest_addresses global_addresses(const std::vector<link_facts>& links) {
  guest_addresses out;
  for (const auto& link : links) {
    auto name = link.name.substr(0, 64);
    std::ranges::replace_if(
        name, [](unsigned char c) { return c < ' ' || c >= 0x7f; }, '?');
    for (const auto& one : link.addresses)
      if (one.scope == "global" && parse_ip(one.address) && out.size() < guest_addresses_max)
        out.emplace(name, one.address);
  }
  return out;
}

/// A message that runs `work` in the actor, unless this observer has ended.
resume while_observed(const instance_ptr& me, const std::function<void(const instance_ptr&)>& work) {
  return resume{[weak = std::weak_ptr{me}, observer = std::weak_ptr{me->observer}, work] {
    if (auto alive = weak.lock(); alive && !observer.expired()) work(alive);
  }};
}

/// The same, as a function for any thread.
std::function<void()> notifier(const instance_ptr& me, const std::function<void(const instance_ptr&)>& work) {
  return [actor = handle_of(me->self), message = while_observed(me, work)] { post(actor, message); };
}

void sample_later(const instance_ptr& me) {
  if (std::exchange(me->observer->has_sample_timer, true)) return;
  auto age = guest_observer::clock::now() - me->observer->began;
  send_later(me->self, std::clamp<guest_observer::clock::duration>(age / 10, 2s, 60s),
             while_observed(me, [](const instance_ptr& it) {
               it->observer->has_sample_timer = false;
               look_at_guest(it);
             }));
}

// The watches begin before the look, so no change falls between them.
std::function<observation()> container_look(const instance_ptr& me) {
  return [&with = me->with, who = live_instance_of(*me), changed = notifier(me, look_at_guest)] {
    auto watch = watch_addresses(with.io, who.leader, changed);
    return observation{list_links_of(who.leader), with.containers.watch_oom(who.key), std::move(watch)};
  };
}

std::function<observation()> vm_look(const instance_ptr& me) {
  auto after_wait = [&](void (*next)(const instance_ptr&)) {
    return notifier(me, [next](const instance_ptr& it) {
      it->observer->awaits_agent = false;
      next(it);
    });
  };
  auto then = [changed = after_wait(look_at_guest), failed = after_wait(sample_later)](const outcome<void>& how) {
    how ? changed() : failed();
  };
  bool asks = is_true(get(expanded_config_of(*me), "security.agent.metrics", "true"));
  if (!asks) sample_later(me);
  bool awaits = asks && !std::exchange(me->observer->awaits_agent, true);
  auto live = me->live;
  live.project = me->project;
  return [&with = me->with, key = me->key(), live, asks, awaits, then, had_report = me->observer->had_report] {
    if (awaits) with.machines.await_guest_change(key, then);
    auto report = asks ? with.machines.ask_guest(key) : std::nullopt;
    // A busy or paused guest has not lost its addresses.
    if (!report && asks && had_report) return observation{fail(fault::timed_out, "The agent does not answer")};
    return observation{links_of_machine(with, report, live), {report ? report->oom_kills : 0}, {}, report.has_value()};
  };
}

void keep_watches(const instance_ptr& me, observation& seen) {
  auto& it = *me->observer;
  it.address_watch = seen.address_watch.value_or(nullptr);
  it.oom_watch.reset();
  auto look_soon = notifier(
      me, [](const instance_ptr& of) { send_later(of->self, oom_kill_delay, while_observed(of, look_at_guest)); });
  if (seen.oom.changed)
    it.oom_watch =
        std::make_unique<exit_watch>(me->with.io, std::move(seen.oom.changed), look_soon, seen.oom.is_priority);
  if (!seen.links || !seen.address_watch) sample_later(me);
  if (seen.links && !seen.address_watch && !std::exchange(it.has_warned, true))
    raise_warning(me->with, not_observed, "", "/1.0",
                  seen.address_watch.error().message + "; they are read up to a minute late");
}

void take_observation(const instance_ptr& me, observation& seen) {
  auto& it = *me->observer;
  auto now = guest_observer::clock::now();
  keep_watches(me, seen);
  it.had_report |= seen.has_report;
  auto events = set_oom_kills(me, seen.oom.kills, seen.has_report && std::exchange(it.is_resumed, false));
  if (events > 0) it.oom_seen = now;
  if (seen.links) events += set_addresses(me, global_addresses(*seen.links));
  if (events > 0) store_conditions(me);
  it.spent_until = std::max(it.spent_until, now) + look_cost + static_cast<int>(events) * condition_event_cost;
  auto rest = while_observed(me, [](const instance_ptr& of) {
    of->observer->is_looking = false;
    if (std::exchange(of->observer->looks_again, false)) look_at_guest(of);
  });
  send_later(me->self, std::max<guest_observer::clock::duration>(it.spent_until - observation_budget - now, 20ms),
             rest);
}

} // namespace

void observe_guest(const instance_ptr& me) {
  auto former = std::exchange(me->observer, std::make_shared<guest_observer>());
  if (former) me->observer->spent_until = former->spent_until;
  send(me->self, me->self, while_observed(me, look_at_guest));
}

void note_resumed_guest(const instance_ptr& me) { me->observer->is_resumed = true; }

void look_at_guest(const instance_ptr& me) {
  if (!me->observer || me->with.kernel == nullptr) return;
  if (std::exchange(me->observer->is_looking, true)) return void(me->observer->looks_again = true);
  auto seen = std::make_shared<observation>(observation{fail(fault::busy, "The server is overloaded")});
  auto done = notifier(me, [seen](const instance_ptr& of) { take_observation(of, *seen); });
  bool awaited = me->observer->awaits_agent;
  auto work = [seen, done, look = me->is_machine() ? vm_look(me) : container_look(me)] {
    *seen = look();
    done();
  };
  if (me->is_machine() ? me->with.probes->submit(keyed_work{me->project, work}) : me->with.blocking.submit(work))
    return;
  me->observer->awaits_agent = awaited;
  done();
}

bool has_just_seen_oom_kill(const instance_data& me) {
  return me.observer && guest_observer::clock::now() - me.observer->oom_seen < 1s;
}

} // namespace troupe
