#include "actors/instances/running/network_repair.hpp"

#include "actors/config/instance_firewall.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/running/guest_devices.hpp"
#include "runtime/base/text.hpp"

#include <unistd.h>

namespace troupe {
namespace {

constexpr warning_kind nic_unavailable{"NIC of an instance has no network", schema::Warning::Severity::HIGH};

host_watch::interest interest_in(const instance& me, const expansion& live) {
  host_watch::interest interest{.table = has_rules(live) ? me.firewall_table() : ""};
  for (const auto& nic : nics_of(live)) {
    const auto link = link_of(nic, me.firewall_table());
    std::ranges::copy(links_of_nic(link, me.is_vm()), std::back_inserter(interest.links));
    if (!link.routes.empty() || !link.addresses.empty()) interest.link_events |= route_removed;
    // The kernel drops proxy entries without a message.
    if (!link.addresses.empty()) interest.link_events |= carrier_changed;
  }
  return interest;
}

} // namespace

/// One check of the host, on a blocking thread.
struct network_repair::inspection {
  expansion live;
  std::string table;
  pid_t init;
  bool is_vm;
  std::map<std::string, nic_indexes> indexes;

  repair_list repairs = {};
  std::set<std::string> missing = {};
  std::string problem = {};

  // A NIC whose filter cannot be restored stays down.
  bool restore_rules() {
    const auto restored = has_rules(live) ? apply_rules_of(live, table) : outcome<bool>{false};
    if (restored.value_or(false)) repairs.emplace_back("restored the firewall rules");
    if (restored) return true;
    for (const auto& nic : nics_of(live))
      if (rules_of(nic).any()) disconnect_nic(link_of(nic, table));
    problem = "Its filtered NICs are disconnected: " + restored.error().message;
    return false;
  }

  void run() {
    // The NICs of a guest that is exiting disappear before its actor knows.
    if (::access(("/proc/" + std::to_string(init) + "/ns/net").c_str(), F_OK) != 0 || !restore_rules()) return;
    for (const auto& nic : nics_of(live)) {
      const auto repaired = repair_nic(link_of(nic, table), is_vm ? 0 : init, indexes[nic.device]);
      if (!repaired && problem.empty()) problem = "NIC " + nic.device + ": " + repaired.error().message;
      if (repaired && repaired->is_gone) missing.insert(nic.device);
      if (repaired) std::ranges::copy(repaired->changes, std::back_inserter(repairs));
    }
  }
};

network_repair::network_repair(instance& owner, guest_devices& devices)
    : me_{owner}, devices_{devices}, notices_{owner.actor} {}

void network_repair::follow_devices() {
  const auto& live = devices_.live();
  const auto interest = me_.services.kernel != nullptr ? interest_in(me_, live) : host_watch::interest{};
  if (interest == host_watch::interest{}) return stop();

  const auto run_check = [this](const std::function<void(const repair_loop::result&)>& done) {
    devices_.in_background([this, done] { done(check()); });
  };
  if (!schedule_)
    schedule_ = std::make_shared<repair_loop>(me_.services, me_.actor,
                                              repair_loop::subject{nic_unavailable, me_.project, me_.url()}, run_check);
  forget_changed_nics(watched_, live.devices);
  watched_ = live.devices;
  watch_ = me_.services.kernel->subscribe(
      interest, notices_.callback<const host_watch::notice&>([this](const host_watch::notice& notice) {
        if (!notice.name.empty()) damaged_by_ = notice.name;
        schedule_->request();
      }));
  schedule_->request();
}

void network_repair::stop() {
  watch_.reset();
  notices_.abandon();
  indexes_.clear();
  missing_.clear();
  if (schedule_)
    std::exchange(schedule_, nullptr)->stop();
  else
    me_.resolve_warning(nic_unavailable); // of an earlier daemon
}

repair_loop::result network_repair::check() {
  const auto locked = devices_.changing_.lock();
  if (!schedule_ || me_.state.is_killed()) return {};
  inspection found{devices_.live(), me_.firewall_table(), devices_.process().leader, me_.is_vm(), indexes_};
  const auto inspected = me_.urgent([&found]() -> outcome<void> {
    found.run();
    return {};
  });
  if (!inspected) return {.problem = inspected.error().message};
  if (!schedule_) return {};

  indexes_ = found.indexes;
  replug_missing(found);
  report(found.repairs);
  return {!found.repairs.empty(), found.problem};
}

// A NIC is plugged again only when two checks in a row have missed it, because a reboot or a stop may be under way.
void network_repair::replug_missing(inspection& found) {
  auto without = found.live;
  for (const auto& device : std::exchange(missing_, found.missing))
    if (found.missing.contains(device) && me_.state.is(instance_state::RUNNING) && without.devices.erase(device) > 0)
      found.repairs.push_back("plugged NIC " + device + " again");
  if (without.devices.size() == found.live.devices.size()) {
    if (!found.missing.empty()) found.problem = "NIC " + *found.missing.begin() + " no longer exists on the host";
    return;
  }

  const auto plugged = devices_.apply(found.live, {.is_repair = true, .also_from = {without}});
  if (plugged) return forget_changed_nics(found.live.devices, without.devices);
  found.repairs.clear();
  found.problem = plugged.error().message;
}

// These NICs have new interfaces. The others keep what is known, or a lost parent would be forgotten.
void network_repair::forget_changed_nics(const device_map& before, const device_map& after) {
  for (const auto& [name, device] : before) {
    if (const auto same = after.find(name); same != after.end() && same->second == device) continue;
    indexes_.erase(name);
    missing_.erase(name);
  }
}

void network_repair::report(const repair_list& repairs) {
  if (repairs.empty() || !schedule_) return;
  config_map context{{"repairs", joined(repairs, ", ")}};
  if (auto program = std::exchange(damaged_by_, {}); !program.empty()) context["program"] = std::move(program);
  log().info("Instance {} was repaired: {}", me_.id(), context["repairs"]);
  propose_quietly(me_.actor, me_.services, {.events = {me_.event("instance-network-repaired", context)}});
}

} // namespace troupe
