#include "actors/instances/nic_upkeep.hpp"

#include "actors/config/instance_firewall.hpp"
#include "actors/instances/host/host_change.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/repair_loop.hpp"
#include "net/nic_repair.hpp"
#include "runtime/base/text.hpp"

#include <unistd.h>

namespace troupe {

struct nic_upkeep {
  std::shared_ptr<repair_loop> repairs;
  host_watch::subscription watch = {};
  device_map devices = {};                         // as they were when the watch began
  std::map<std::string, nic_indexes> indexes = {}; // by device
  std::set<std::string> gone = {};                 // the NICs that were missing at the last look
  std::string damaged_by = {};                     // the program that has last changed its firewall tables
};

namespace {

constexpr warning_kind nic_unavailable{"NIC of an instance has no network", schema::Warning::Severity::HIGH};

struct nic_check {
  expansion live;
  std::string table;
  pid_t leader;
  bool is_vm;
  std::map<std::string, nic_indexes> indexes;
  // The result:
  repair_list changes = {};
  std::set<std::string> gone = {};
  std::string problem = {};

  // A NIC whose filter cannot be restored stays down.
  bool restore_rules() {
    auto restored = has_rules(live) ? apply_rules_of(live, table) : outcome<bool>{false};
    if (restored.value_or(false)) changes.emplace_back("restored the firewall rules");
    if (restored) return true;
    for (auto& nic : nics_of(live))
      if (rules_of(nic).any()) disconnect_nic(link_of(nic, table));
    problem = "Its filtered NICs are disconnected: " + restored.error().message;
    return false;
  }

  void run() {
    // The NICs of an instance that is ending disappear before its actor knows.
    if (::access(("/proc/" + std::to_string(leader) + "/ns/net").c_str(), F_OK) != 0 || !restore_rules()) return;
    for (auto& nic : nics_of(live)) {
      auto repaired = repair_nic(link_of(nic, table), is_vm ? 0 : leader, indexes[nic.device]);
      if (!repaired && problem.empty()) problem = "NIC " + nic.device + ": " + repaired.error().message;
      if (repaired && repaired->is_gone) gone.insert(nic.device);
      if (repaired) std::ranges::copy(repaired->changes, std::back_inserter(changes));
    }
  }
};

// For NICs that have new interfaces. The others keep what is known, or a lost parent would be forgotten.
void forget_nics_that_differ(nic_upkeep& nics, const device_map& one, const device_map& other) {
  for (auto& [name, device] : one) {
    if (auto same = other.find(name); same != other.end() && same->second == device) continue;
    nics.indexes.erase(name);
    nics.gone.erase(name);
  }
}

using when_repaired = std::function<void(const repair_loop::result&)>;

void report_repairs(const instance_ptr& me, const repair_list& changes, const std::string& problem,
                    const when_repaired& then) {
  if (!changes.empty() && me->nics) {
    config_map context{{"repairs", joined(changes, ", ")}};
    if (auto program = std::exchange(me->nics->damaged_by, {}); !program.empty()) context["program"] = program;
    header head;
    head.project = me->project;
    log().info("Instance {} was repaired: {}", me->id(), context["repairs"]);
    propose_quietly(
        me->self, me->with,
        {{}, {}, {lifecycle_event(head, "instance", me->name, "instance-network-repaired", me->url(), context)}});
  }
  then({!changes.empty(), problem});
}

// A NIC is plugged again only when two looks in a row have missed it: a reboot or a stop may be under way.
void replug_gone(const instance_ptr& me, nic_check found, const when_repaired& then) {
  auto without = me->live;
  for (auto& device : std::exchange(me->nics->gone, found.gone))
    if (found.gone.contains(device) && me->now == instance_state::RUNNING && without.devices.erase(device) > 0)
      found.changes.push_back("plugged NIC " + device + " again");
  if (without.devices.size() == me->live.devices.size()) {
    if (!found.gone.empty()) found.problem = "NIC " + *found.gone.begin() + " no longer exists on the host";
    return report_repairs(me, found.changes, found.problem, then);
  }
  adapt(me, me->live, true, {without}, [me, without, found, then](const outcome<void>& done) {
    if (done && me->nics) forget_nics_that_differ(*me->nics, me->live.devices, without.devices);
    report_repairs(me, done ? found.changes : repair_list{}, done ? found.problem : done.error().message, then);
  });
}

// If the instance stops meanwhile, the check may have restored what the stop has removed. A start waits for all of it.
void end_check(const instance_ptr& me, const outcome<nic_check>& found, bool has_stopped) {
  if (!found || !has_stopped) return end_clearing(me);
  on_blocking_thread(
      me->self, me->with,
      [live = found->live, table = found->table]() -> outcome<void> {
        clear_host_of(live, table);
        return {};
      },
      [me](const outcome<void>&) { end_clearing(me); });
}

void check_nics(const instance_ptr& me, const when_repaired& then) {
  between_adaptations(me, [me, then](const std::function<void()>& end_turn) {
    if (!me->nics || me->halt_forced) {
      then({});
      return end_turn();
    }
    nic_check check{me->live, table_of(*me), live_instance_of(*me).leader, me->is_machine(), me->nics->indexes};
    auto work = [check]() mutable -> outcome<nic_check> {
      check.run();
      return check;
    };
    ++me->clearing;
    on_urgent_thread(me->self, me->with, work, [me, nics = me->nics, then, end_turn](const outcome<nic_check>& found) {
      if (found) nics->indexes = found->indexes;
      end_check(me, found, is_down(*me));
      end_turn();
      if (!found || me->nics != nics) return then({false, found ? "" : found.error().message});
      // A change that has waited may have started: then another look follows it.
      me->adapting ? report_repairs(me, found->changes, found->problem, then) : replug_gone(me, *found, then);
      if (me->adapting && !found->gone.empty()) nics->repairs->request();
    });
  });
}

host_watch::interest interest_of(const instance_data& me) {
  host_watch::interest out{.table = has_rules(me.live) ? table_of(me) : ""};
  for (auto& nic : nics_of(me.live)) {
    auto link = link_of(nic, table_of(me));
    std::ranges::copy(links_of_nic(link, me.is_machine()), std::back_inserter(out.links));
    if (!link.routes.empty() || !link.addresses.empty()) out.link_events |= route_removed;
    if (!link.addresses.empty()) out.link_events |= carrier_changed; // the kernel drops proxy entries without a message
  }
  return out;
}

} // namespace

void keep_up_nics(const instance_ptr& me) {
  auto wanted = me->with.kernel && !is_down(*me) ? interest_of(*me) : host_watch::interest{};
  if (wanted == host_watch::interest{}) return end_nic_upkeep(*me);
  std::weak_ptr weak = me;
  if (!me->nics)
    me->nics = std::make_shared<nic_upkeep>(nic_upkeep{
        std::make_shared<repair_loop>(me->with, me->self, repair_loop::subject{nic_unavailable, me->project, me->url()},
                                      [weak](const when_repaired& then) { check_nics(weak.lock(), then); })});
  forget_nics_that_differ(*me->nics, me->nics->devices, me->live.devices);
  me->nics->devices = me->live.devices;
  auto react = [weak](const std::string& program) {
    auto alive = weak.lock();
    if (!alive || !alive->nics) return;
    if (!program.empty()) alive->nics->damaged_by = program;
    alive->nics->repairs->request();
  };
  me->nics->watch =
      me->with.kernel->subscribe(wanted, [actor = handle_of(me->self), react](const host_watch::notice& it) {
        post(actor, resume{[react, program = it.name] { react(program); }});
      });
  me->nics->repairs->request();
}

void end_nic_upkeep(instance_data& me) {
  if (auto nics = std::exchange(me.nics, nullptr)) {
    nics->watch.reset();
    nics->repairs->stop();
  } else {
    resolve_warning(me.with, nic_unavailable, me.project, me.url()); // of an earlier daemon
  }
}

} // namespace troupe
