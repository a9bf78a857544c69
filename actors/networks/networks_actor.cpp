#include "actors/messaging/ask.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct networks_data {
  services& with;
  caf::event_based_actor* self;
  child_set all;
  bool rebuilding = false; // the firewall
  std::vector<std::function<void(outcome<void>)>> when_rebuilt = {};
};
using networks_ptr = std::shared_ptr<networks_data>;

caf::actor actor_of(const networks_ptr& me, const std::string& name) {
  if (auto child = me->all.find(name)) return child;
  return me->all.start(
      name, [&with = me->with, name](caf::event_based_actor* child) { return network(child, with, name); },
      "network/default/" + name);
}

bool is_there(const networks_ptr& me, const std::string& name) {
  return find_network(me->with.db.read(), name).has_value();
}

// ---- the firewall: one table for all networks of this daemon, replaced in one transaction

outcome<void> set_firewall(const services& with) {
  std::vector<firewall_rules> rules;
  for (auto& network : all_networks(with.db.read()))
    if (auto* driver = with.network_drivers(network.type))
      if (auto own = driver->firewall(network)) rules.push_back(std::move(*own));
  return apply_firewall("troupe-" + with.dir.id, rules);
}

// Who asks while it is being set needs another one, which then is for all who wait.
void rebuild(const networks_ptr& me, std::function<void(outcome<void>)> then) {
  me->when_rebuilt.push_back(std::move(then));
  if (std::exchange(me->rebuilding, true)) return;
  on_blocking_thread(
      me->self, me->with, [&with = me->with] { return set_firewall(with); },
      [me, told = std::exchange(me->when_rebuilt, {})](const outcome<void>& done) {
        if (!done) log().error("Cannot apply the firewall rules: {}", done.error().message);
        me->rebuilding = false;
        if (!me->when_rebuilt.empty()) rebuild(me, [](const outcome<void>&) {});
        for (auto& each : told) each(done);
      });
}

void apply_recorded(const networks_ptr& me) {
  auto networks = all_networks(me->with.db.read());
  for (auto& network : networks) tell(me->self, actor_of(me, network.name), apply_network{});
  if (!networks.empty()) rebuild(me, [](const outcome<void>&) {});
}

// ---- requests and steps

sure_promise begin(const networks_ptr& me, const follow_record_of& request) {
  auto promise = promise_of(me->self);
  on_blocking_thread(
      me->self, me->with, [&with = me->with, request] { return plan_following(with, request); },
      [me, promise](const outcome<std::shared_ptr<saga>>& plan) {
        if (!plan) return promise.deliver(plan.error());
        ask_for(promise, me->self, me->with.find(role::operations), begin_saga{*plan});
      });
  return promise;
}

void perform(const networks_ptr& me, const saga_step& step, const step_promise& promise) {
  auto it = network_of_step(me->with, step);
  if (step.kind == "network.make")
    return ask<void>(me->self, actor_of(me, it.name), apply_network{it},
                     [promise](const outcome<void>& done) { answer_step(promise, done); });
  bool remove = step.kind == "network.remove";
  auto done = [me, promise, name = it.name, remove](const outcome<void>& changed) {
    if (!changed) return promise.deliver(changed.error());
    if (remove && !is_there(me, name)) me->all.stop(name);
    rebuild(me, [promise](const outcome<void>& set) { answer_step(promise, set); });
  };
  // A network that was deleted before its application came through has nothing to apply; one that was made anew before
  // its removal came through stays.
  if (remove == is_there(me, it.name))
    done({});
  else if (remove)
    ask<void>(me->self, actor_of(me, it.name), take_down_network{it}, done);
  else
    ask<void>(me->self, actor_of(me, it.name), apply_network{}, done);
}

void take_back(const networks_ptr& me, const saga_step& step, const undo_promise& promise) {
  if (step.kind != "network.make") return promise.deliver();
  auto it = network_of_step(me->with, step);
  // Another creation of that name was faster: its network stays, as its record says.
  if (is_there(me, it.name)) return ask_for(promise, me->self, actor_of(me, it.name), apply_network{});
  ask<void>(me->self, actor_of(me, it.name), take_down_network{it},
            [me, promise, name = it.name](const outcome<void>& done) {
              if (done) me->all.stop(name);
              answer(promise, done);
            });
}

// An instance does not say which networks it was on: each network looks for its cards.
answers<void> forget_everywhere(const networks_ptr& me, const forget_host& request) {
  if (me->all.all().empty()) return {};
  auto promise = promise_of(me->self);
  auto left = std::make_shared<size_t>(me->all.all().size());
  auto one_done = [promise, left](const outcome<void>&) {
    if (--*left == 0) promise.deliver();
  };
  for (auto& [name, child] : me->all.all()) ask<void>(me->self, child, request, one_done);
  return promise;
}

} // namespace

caf::behavior networks(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<networks_data>(networks_data{with, self, {self, with, "network"}});
  apply_recorded(me);
  me->all.supervise([me](const std::string& name, bool failed) {
    if (failed && is_there(me, name)) tell(me->self, actor_of(me, name), apply_network{});
  });
  return handlers{
      [me](const follow_record_of& request) { return begin(me, request); },
      [me](const announce_host& request) -> answers<host_addresses_reply> {
        // A bridge of the host's own has nobody to be told.
        if (!is_there(me, request->getNetwork())) return host_addresses_reply{request.host()};
        return hand_over(me->self, actor_of(me, request->getNetwork()), request);
      },
      [me](const forget_host& request) { return forget_everywhere(me, request); },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act,
                       [me, step = act.step()](const auto& promise) { perform(me, step, promise); });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo,
                       [me, step = undo.step()](const auto& promise) { take_back(me, step, promise); });
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
