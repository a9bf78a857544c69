#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/child_set.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/networks/stray_tables.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/network_status.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/try.hpp"
#include "net/bridge/fan.hpp"
#include "persist/tables.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <ranges>

namespace troupe {
namespace {

constexpr warning_kind host_not_watched{"Networks are not repaired", schema::Warning::Severity::HIGH};

std::string child_name(const network_id& id) { return id.project == "default" ? id.name : id.key(); }

network_id network_of_child(const std::string& name) {
  return name.contains('/') ? network_id::of_key(name) : network_id{"default", name};
}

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

void warn_of_watch(const services& with) {
  if (!with.kernel) return;
  auto& problem = with.kernel->problem();
  problem.empty() ? resolve_warning(with, host_not_watched, "", "/1.0")
                  : raise_warning(with, host_not_watched, "", "/1.0", problem);
}

/// Passes requests to the actors of the networks, and keeps the servers that all of them share.
class networks_actor {
public:
  networks_actor(caf::event_based_actor* self, services& with)
      : self_{self}, with_{with}, children_{self, with, "network"}, zones_{self, with, zone_service},
        bgp_{self, with, bgp_service}, stray_tables_{self, with}, fibers_{self} {
    warn_of_watch(with);
    fibers_.run([this] { apply_recorded(); });
    children_.supervise([this](const std::string& name, bool has_failed) {
      const auto id = network_of_child(name);
      if (has_failed && is_recorded(id)) tell(self_, actor_of(id), apply_network{});
    });
  }

  handlers messages() {
    return handlers{
        [this](const follow_record_of& request) {
          return fibers_.reply_with([this, request] { return begin_following(request); });
        },
        // An unmanaged bridge has no actor.
        [this](const attach_nic& request) -> answers<host_addresses_reply> {
          if (ovn_network(with_.db.read(), request.network()) && to_map(request->getOptions()).contains("network"))
            return hand_over(self_, with_.find(role::ovn), request);
          if (!is_recorded(request.network())) return host_addresses_reply{request.host()};
          return hand_over(self_, actor_of(request.network()), request);
        },
        [this](const detach_nic& request) -> answers<void> {
          if (ovn_network(with_.db.read(), request.network())) return hand_over(self_, with_.find(role::ovn), request);
          if (!is_recorded(request.network())) return {};
          return hand_over(self_, actor_of(request.network()), request);
        },
        [this](const forget_host& request) { return fibers_.reply_with([this, request] { return forget(request); }); },
        [this](const step_act& act) {
          return fibers_.reply_in_turn(with_, act, [this, act] { return as_step_reply(run_step(act.step())); });
        },
        [this](const step_undo& undo) {
          return fibers_.reply_in_turn(with_, undo, [this, undo] { return undo_step(undo.step()); });
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  caf::actor actor_of(const network_id& id) {
    if (auto child = children_.find(child_name(id))) return child;
    const auto behavior = [&with = with_, id](caf::event_based_actor* child) { return network(child, with, id); };
    return children_.start(child_name(id), behavior, "network/" + id.key());
  }

  bool is_recorded(const network_id& id) const { return find_network(with_.db.read(), id).has_value(); }

  /// Sends the request to all of those actors at once, and returns the first failure when all have replied.
  outcome<void> ask_all(const std::vector<caf::actor>& children, const letter& request) {
    std::vector<awaited<outcome<void>>> replies;
    replies.reserve(children.size());
    for (const auto& child : children) replies.push_back(send_request<void>(self_, child, request));
    outcome<void> result;
    for (const auto& reply : replies)
      if (auto done = reply.get(); result) result = std::move(done);
    return result;
  }

  outcome<void> refresh(const dependents& outdated) {
    if (outdated.zones) zones_.request_refresh();
    if (outdated.bgp) bgp_.request_refresh();
    std::vector<caf::actor> children;
    children.reserve(outdated.networks.size());
    for (const auto& id : outdated.networks) children.push_back(actor_of(id));
    auto applied = ask_all(children, apply_network{});
    if (outdated.zones) zones_.wait_for_refresh();
    if (outdated.bgp) bgp_.wait_for_refresh();
    return applied;
  }

  // The rules of an earlier release stay until those of all networks have replaced them.
  void apply_recorded() {
    const auto networks = networks_where(with_.db.read(), [](const auto&) { return true; });
    if (const auto applied = refresh({networks, true, true}); !applied)
      return log().error("Cannot apply a network: {}", applied.error().message);
    if (networks.empty() || !with_.kernel) return;
    const auto removed =
        run_blocking(with_.blocking, [name = former_firewall_name(with_.dir)] { return apply_firewall(name, {}); });
    if (!removed) log().error("{}", removed.error().message);
  }

  outcome<operation_record> begin_following(const follow_record_of& request) {
    const auto plan =
        TRY(run_blocking(with_.blocking, [&with = with_, &request] { return plan_following(with, request); }));
    return begin_operation(self_, with_, plan);
  }

  // An instance does not record which networks it was on, so each network looks for its NICs.
  outcome<void> forget(const forget_host& request) {
    if (!ovn_owner(with_.db.read()).empty()) tell(self_, with_.find(role::ovn), request);
    // A network that is deleted meanwhile fails the request, and has released everything anyway.
    static_cast<void>(ask_all(children_.all() | std::views::values | std::ranges::to<std::vector>(), request));
    return {};
  }

  outcome<void> run_step(const saga_step& step) {
    if (step.kind == "network.refresh") {
      const auto args = arguments_of<mail::NetworkRefreshStep>(step);
      const auto where = table_named(view(args->getTable())).value_or(table::config);
      const auto outdated = dependents_of(with_.db.read(), where, args->getKey());
      return refresh(outdated);
    }
    const auto wanted = network_of_step(with_, step);
    if (step.kind == "network.make") return await_reply<void>(self_, actor_of(wanted.id()), apply_network{wanted});
    // A step that is completed late may find its network deleted, or created again.
    if (step.kind == "network.remove" && !is_recorded(wanted.id())) TRY(remove(wanted));
    if (step.kind == "network.apply" && is_recorded(wanted.id()))
      TRY(await_reply<void>(self_, actor_of(wanted.id()), apply_network{}));
    return refresh({.zones = true, .bgp = true});
  }

  outcome<void> undo_step(const saga_step& step) {
    if (step.kind != "network.make") return {};
    const auto unwanted = network_of_step(with_, step);
    // Another creation of that name was faster, and its network stays.
    if (is_recorded(unwanted.id())) return await_reply<void>(self_, actor_of(unwanted.id()), apply_network{});
    TRY(await_reply<void>(self_, actor_of(unwanted.id()), take_down_network{unwanted}));
    children_.stop(child_name(unwanted.id()));
    return {};
  }

  outcome<void> remove(const managed_network& deleted) {
    TRY(await_reply<void>(self_, actor_of(deleted.id()), take_down_network{deleted}));
    if (!is_recorded(deleted.id())) children_.stop(child_name(deleted.id()));
    return {};
  }

  caf::event_based_actor* const self_;
  services& with_;
  child_set children_; // by child_name
  host_service_keeper zones_, bgp_;
  stray_table_sweeper stray_tables_;
  actor_fibers fibers_;
};

} // namespace

caf::behavior networks(caf::event_based_actor* self, services& with) {
  return make_actor_state<networks_actor>(self, with).messages();
}

} // namespace troupe
