#include "actors/messaging/ask.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/networks/stray_tables.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/network_status.hpp"
#include "actors/records/ovn_records.hpp"
#include "net/bridge/fan.hpp"
#include "persist/tables.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr warning_kind host_not_watched{"Networks are not repaired", schema::Warning::Severity::HIGH};

struct networks_data {
  services& with;
  caf::event_based_actor* self;
  child_set all; // by child_name
  std::shared_ptr<host_service_keeper> zones, bgp;
  host_watch::subscription stray_tables = {};
};
using networks_ptr = std::shared_ptr<networks_data>;
using when_applied = std::function<void(const outcome<void>&)>;

std::string child_name(const network_id& id) { return id.project == "default" ? id.name : id.key(); }

caf::actor actor_of(const networks_ptr& me, const network_id& id) {
  if (auto child = me->all.find(child_name(id))) return child;
  return me->all.start(
      child_name(id), [&with = me->with, id](caf::event_based_actor* child) { return network(child, with, id); },
      "network/" + id.key());
}

bool is_there(const networks_ptr& me, const network_id& id) { return find_network(me->with.db.read(), id).has_value(); }

// ---- what depends on a record

struct dependents {
  std::vector<network_id> networks = {};
  bool zones = false, bgp = false;
};

template <class Select>
std::vector<network_id> networks_where(const snapshot& records, const Select& select) {
  std::vector<network_id> out;
  for (auto& network : all_networks(records))
    if (select(network)) out.push_back(network.id());
  return out;
}

// A report's key is LOCATION/TABLE/PROJECT/NETWORK[/KIND/NAME].
dependents dependents_of_report(const snapshot& records, const std::string& key) {
  auto id = network_id::of_key(key.substr(key.find('/', key.find('/') + 1) + 1));
  auto network = find_network(records, id);
  dependents out{.zones = is_report_of(key, table::network_status)};
  if (network && is_fan(network->config) && !key.starts_with(own_location(records) + '/')) out.networks = {id};
  return out;
}

dependents dependents_of(const snapshot& records, table where, const std::string& key) {
  auto& tables = network_tables();
  auto id = network_id::of_key(key);
  if (where == tables.acls || where == tables.address_sets)
    return {networks_where(records, [&](auto& it) { return it.project == id.project && uses_acls(records, it); })};
  if (where == tables.forwards || where == tables.load_balancers)
    return {.networks = networks_where(records, [&](auto& it) { return it.id() == id && !is_ovn(it); }), .bgp = true};
  if (where == table::members)
    return {.networks = networks_where(records, [](auto& it) { return is_fan(it.config); }), .zones = true};
  if (where == table::network_status && key == status_key(id, status_kind::name) && has_named_targets(records, id))
    return {{id}, true, true};
  if (where == table::reports) return dependents_of_report(records, key);
  return {.zones = true, .bgp = where == table::config || where == table::networks || where == table::network_status};
}

// `then` gets the first failure.
void refresh(const networks_ptr& me, const dependents& what, const when_applied& then) {
  auto left = std::make_shared<size_t>(what.networks.size() + 2);
  auto one_done = [left, first = std::make_shared<outcome<void>>(), then](const outcome<void>& done) {
    if (*first) *first = done;
    if (--*left == 0) then(*first);
  };
  for (auto& id : what.networks) ask<void>(me->self, actor_of(me, id), apply_network{}, one_done);
  what.zones ? me->zones->refresh([one_done] { one_done({}); }) : one_done({});
  what.bgp ? me->bgp->refresh([one_done] { one_done({}); }) : one_done({});
}

// The rules of an earlier release stay until those of all networks have replaced them.
void apply_recorded(const networks_ptr& me) {
  auto networks = networks_where(me->with.db.read(), [](auto&) { return true; });
  refresh(me, {networks, true, true}, [me, any = !networks.empty()](const outcome<void>& done) {
    if (!done) return log().error("Cannot apply a network: {}", done.error().message);
    if (!any || !me->with.kernel) return;
    on_blocking_thread(
        me->self, me->with, [name = former_firewall_name(me->with.dir)] { return apply_firewall(name, {}); },
        [](const outcome<bool>& removed) {
          if (!removed) log().error("{}", removed.error().message);
        });
  });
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
  auto reply = [promise](const outcome<void>& done) { answer_step(promise, done); };
  if (step.kind == "network.refresh") {
    auto args = arguments_of<mail::NetworkRefreshStep>(step);
    auto where = table_named(view(args->getTable())).value_or(table::config);
    return refresh(me, dependents_of(me->with.db.read(), where, args->getKey()), reply);
  }
  auto it = network_of_step(me->with, step);
  if (step.kind == "network.make") return ask<void>(me->self, actor_of(me, it.id()), apply_network{it}, reply);
  bool remove = step.kind == "network.remove";
  auto done = [me, reply, id = it.id(), remove](const outcome<void>& changed) {
    if (!changed) return reply(changed);
    if (remove && !is_there(me, id)) me->all.stop(child_name(id));
    refresh(me, {.zones = true, .bgp = true}, reply);
  };
  // A network that was deleted before its application came through has nothing to apply; one that was created again
  // before its removal came through stays.
  if (remove == is_there(me, it.id()))
    done({});
  else if (remove)
    ask<void>(me->self, actor_of(me, it.id()), take_down_network{it}, done);
  else
    ask<void>(me->self, actor_of(me, it.id()), apply_network{}, done);
}

void take_back(const networks_ptr& me, const saga_step& step, const undo_promise& promise) {
  if (step.kind != "network.make") return promise.deliver();
  auto it = network_of_step(me->with, step);
  // Another creation of that name was faster: its network stays, as its record says.
  if (is_there(me, it.id())) return ask_for(promise, me->self, actor_of(me, it.id()), apply_network{});
  ask<void>(me->self, actor_of(me, it.id()), take_down_network{it},
            [me, promise, id = it.id()](const outcome<void>& done) {
              if (done) me->all.stop(child_name(id));
              answer(promise, done);
            });
}

// An instance does not say which networks it was on: each network looks for its NICs.
answers<void> forget_everywhere(const networks_ptr& me, const forget_host& request) {
  if (!ovn_owner(me->with.db.read()).empty()) tell(me->self, me->with.find(role::ovn), request);
  if (me->all.all().empty()) return {};
  auto promise = promise_of(me->self);
  auto left = std::make_shared<size_t>(me->all.all().size());
  auto one_done = [promise, left](const outcome<void>&) {
    if (--*left == 0) promise.deliver();
  };
  for (auto& [name, child] : me->all.all()) ask<void>(me->self, child, request, one_done);
  return promise;
}

void warn_of_watch(const services& with) {
  if (!with.kernel) return;
  auto& problem = with.kernel->problem();
  problem.empty() ? resolve_warning(with, host_not_watched, "", "/1.0")
                  : raise_warning(with, host_not_watched, "", "/1.0", problem);
}

} // namespace

caf::behavior networks(caf::event_based_actor* self, services& with) {
  auto me =
      std::make_shared<networks_data>(networks_data{with,
                                                    self,
                                                    {self, with, "network"},
                                                    std::make_shared<host_service_keeper>(with, self, zone_service),
                                                    std::make_shared<host_service_keeper>(with, self, bgp_service)});
  self->attach_functor([me] {
    me->zones->forget();
    me->bgp->forget();
    me->stray_tables.reset();
  });
  warn_of_watch(with);
  apply_recorded(me);
  me->stray_tables = watch_stray_tables(self, with);
  me->all.supervise([me](const std::string& name, bool failed) {
    auto id = name.find('/') == name.npos ? network_id{"default", name} : network_id::of_key(name);
    if (failed && is_there(me, id)) tell(me->self, actor_of(me, id), apply_network{});
  });
  return handlers{
      [me](const follow_record_of& request) { return begin(me, request); },
      // A bridge of the host's own has no actor.
      [me](const attach_nic& request) -> answers<host_addresses_reply> {
        if (ovn_network(me->with.db.read(), request.network()) && to_map(request->getOptions()).contains("network"))
          return hand_over(me->self, me->with.find(role::ovn), request);
        if (!is_there(me, request.network())) return host_addresses_reply{request.host()};
        return hand_over(me->self, actor_of(me, request.network()), request);
      },
      [me](const detach_nic& request) -> answers<void> {
        if (ovn_network(me->with.db.read(), request.network()))
          return hand_over(me->self, me->with.find(role::ovn), request);
        if (!is_there(me, request.network())) return {};
        return hand_over(me->self, actor_of(me, request.network()), request);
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
