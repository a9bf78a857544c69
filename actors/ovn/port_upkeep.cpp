#include "actors/ovn/port_upkeep.hpp"

#include "actors/ovn/port_planner.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"

namespace troupe {
namespace {

class upkeep_planner {
public:
  explicit upkeep_planner(const snapshot& records) : records_{records}, expand_{records} {}

  void visit(const std::string& instance) {
    auto project = network_id::of_key(instance).project;
    auto [home, is_new] = networks_.try_emplace(home_of(records_, project, feature::networks));
    if (is_new) home->second = ovn_networks_in(records_, home->first);
    if (home->second.empty()) return;
    auto spec = load<schema::InstanceSpec>(records_, table::instances, instance);
    auto nics = spec ? spec->read([&](auto it) { return nics_of(expand_(it)); }) : std::vector<nic_facts>{};
    auto member = spec ? spec->read([](auto it) { return member_at(view(it.getLocation())); }) : 0;
    for (auto& network : home->second) {
      ovn_ports wanted;
      for (auto& nic : nics)
        if (get(nic.config, "network") == network.name)
          wanted.emplace(instance + '/' + nic.device, wanted_port(nic.config, nic.hwaddr));
      settle(network, ports_of(records_, network.id(), instance + '/'), wanted, member);
    }
  }

  void visit_all() {
    auto keys = keys_of(records_, table::instances);
    std::set<std::string> instances{keys.begin(), keys.end()};
    for (auto& key : keys_of(records_, table::ovn)) {
      if (is_orphan(key))
        out_.writes.push_back(
            erase(table::ovn, out_.conditions.emplace_back(unchanged(records_, table::ovn, key)).key));
      else if (key.starts_with(ovn_port_prefix) && !is_of_its_project(key))
        planner_of(*ovn_network(records_, network_of_ovn_key(key))).remove(nic_of_ovn_key(key));
      else if (key.starts_with(ovn_port_prefix))
        instances.insert(instance_of_nic(nic_of_ovn_key(key)));
    }
    for (auto& instance : instances) visit(instance);
  }

  batch finish() && {
    for (auto& [id, planner] : planners_) planner.finish(out_);
    return std::move(out_);
  }

private:
  bool is_member(member_id member) const {
    return is_clustered(records_) ? find_member(records_, member).has_value() : member == first_member;
  }

  bool is_orphan(const std::string& key) const {
    if (key.starts_with(ovn_chassis_prefix)) return !is_member(member_at(key.substr(key.find('/') + 1)));
    return key != ovn_owner_key && !ovn_network(records_, network_of_ovn_key(key));
  }

  // A project without instances can switch features.networks on.
  bool is_of_its_project(const std::string& key) const {
    return home_of(records_, network_id::of_key(nic_of_ovn_key(key)).project, feature::networks) ==
           network_of_ovn_key(key).project;
  }

  port_planner& planner_of(const managed_network& network) {
    return planners_.try_emplace(network.id(), records_, network).first->second;
  }

  // `member`: that of the instance; 0: it has no record, because it is deleted or still arrives from another server.
  // Returns whether the port stays active.
  bool release_lost(const managed_network& network, const std::string& nic, const ovn_port& port, member_id member) {
    if (!port.active) return false;
    bool has_moved = member != 0 && member != port.bound.member, is_lost = has_moved || !is_member(port.bound.member);
    bool lost_target = port.arriving.member != 0 &&
                       (!is_member(port.arriving.member) || (has_moved && member != port.arriving.member));
    if (lost_target) planner_of(network).detach(nic, port.arriving.member);
    if (is_lost) planner_of(network).detach(nic, port.bound.member);
    return !is_lost || planner_of(network).ports().at(nic).active;
  }

  // Most calls find nothing to do, and do not read the other ports of the network.
  void settle(const managed_network& network, const ovn_ports& recorded, ovn_ports wanted, member_id member) {
    for (auto& [nic, port] : recorded) {
      auto asked = wanted.find(nic);
      bool is_active = release_lost(network, nic, port, member);
      if (asked == wanted.end() && !is_active) planner_of(network).remove(nic);
      if (asked != wanted.end() &&
          (is_active || (asked->second.hwaddr == port.hwaddr && asked->second.options == port.options)))
        wanted.erase(asked);
    }
    for (auto& [nic, port] : wanted) planner_of(network).reserve(nic, port);
  }

  const snapshot& records_;
  expander expand_;
  std::map<std::string, std::vector<managed_network>> networks_; // by project
  std::map<network_id, port_planner> planners_;
  batch out_;
};

} // namespace

batch plan_port_upkeep(const snapshot& records, const std::set<std::string>& instances) {
  upkeep_planner planner{records};
  if (instances.contains(""))
    planner.visit_all();
  else
    for (auto& instance : instances) planner.visit(instance);
  return std::move(planner).finish();
}

} // namespace troupe
