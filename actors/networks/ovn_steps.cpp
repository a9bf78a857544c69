#include "actors/networks/ovn_steps.hpp"

#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/provider_rules.hpp"
#include "actors/records/records.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

saga_step ovn_sync_step(const std::vector<network_id>& networks) {
  std::vector<std::string> keys;
  std::ranges::transform(networks, std::back_inserter(keys), &network_id::key);
  return typed_step<mail::OvnStep>("ovn.sync", [&](auto args) { args.setNetworks(joined(keys, ",")); });
}

void add_ovn_steps(saga& plan, const std::vector<network_id>& networks) {
  if (networks.empty()) return;
  plan.before.insert(plan.before.begin(), typed_step<mail::OvnStep>("ovn.reach", [](auto) {}));
  plan.after.push_back(ovn_sync_step(networks));
}

std::vector<network_id> ovn_dependents(const snapshot& records, const record_key& changed) {
  auto& tables = network_tables();
  auto& [where, key] = changed;
  auto id = network_id::of_key(key);
  std::vector<managed_network> found;
  if (where == tables.acls || where == tables.address_sets) {
    found = ovn_networks_in(records, id.project);
    for (const auto& project : id.project == "default" ? keys_of(records, table::projects) : std::vector<std::string>{})
      if (project != "default" && !provider_rules::of(project_config(records, project)).acls.empty())
        std::ranges::move(ovn_networks_in(records, project), std::back_inserter(found));
  } else if (where == table::networks || where == tables.forwards || where == tables.load_balancers ||
             where == tables.peers) {
    if (auto network = ovn_network(records, id))
      found = {*network};
    else if (where == table::networks && id.project == "default")
      found = networks_with_uplink(records, id.name);
  }
  std::vector<network_id> out;
  std::ranges::transform(found, std::back_inserter(out), &managed_network::id);
  return out;
}

} // namespace troupe
