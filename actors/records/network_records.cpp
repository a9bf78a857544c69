#include "actors/records/network_records.hpp"

#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/provider_rules.hpp"
#include "persist/tables.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

managed_network to_network(const snapshot& from, schema::NetworkSpec::Reader spec, const std::string& directory) {
  managed_network out{text(spec.getType()), text(spec.getName()), to_map(spec.getConfig())};
  if (spec.getProject().size() > 0) out.project = text(spec.getProject());
  out.dir = directory + '/' + out.id().host_name();
  out.created_at = spec.getCreatedAt();
  out.member = std::max(own_member(from), first_member);
  return out;
}

outcome<managed_network> find_network(const snapshot& from, const network_id& id, const std::string& directory) {
  auto record = load<schema::NetworkSpec>(from, table_here(from, table::networks), id.key());
  if (!record) return fail(fault::not_found, "Network not found");
  return record->read([&](auto spec) { return to_network(from, spec, directory); });
}

std::vector<managed_network> all_networks(const snapshot& from, const std::string& directory,
                                          const network_id& except) {
  std::vector<managed_network> out;
  from.scan(table_here(from, table::networks), "", [&](std::string_view key, std::string_view bytes) {
    if (key != except.key())
      message<schema::NetworkSpec>::from_bytes(bytes).read(
          [&](auto spec) { out.push_back(to_network(from, spec, directory)); });
    return true;
  });
  return out;
}

network_id network_of_nic(const snapshot& from, std::string_view project, const config_map& device) {
  auto name = get(device, "network");
  if (name.empty()) return {"default", std::string{get(device, "parent")}};
  return {home_of(from, project, feature::networks), std::string{name}};
}

config_map port_of(const snapshot& from, std::string_view project, const config_map& device) {
  if (get(device, "type") != "nic" || get(device, "network").empty()) return {};
  auto network = find_network(from, network_of_nic(from, project, device));
  auto* driver = network ? find_network_driver(network->type) : nullptr;
  return driver == nullptr ? config_map{} : driver->port(*network);
}

expansion with_ports(const snapshot& from, expansion effective) {
  for (auto& [name, device] : effective.devices)
    for (auto& [option, value] : port_of(from, effective.project, device))
      if (!value.empty()) device.insert_or_assign(option, value);
  auto project = project_config(from, effective.project);
  // An earlier release or a backup can have brought a soft limit into the project.
  if (!get(project, "limits.memory").empty() && get(effective.config, "limits.memory.enforce") == "soft")
    effective.config.erase("limits.memory.enforce");
  if (auto rules = provider_rules::of(project); rules.any())
    for (auto& [name, device] : effective.devices)
      if (is_bridged_nic(device)) device = rules.imposed_on(std::move(device));
  return effective;
}

const network_table_ids& network_tables() {
  static const network_table_ids all{*table_named("network_acls"),     *table_named("network_address_sets"),
                                     *table_named("network_forwards"), *table_named("network_load_balancers"),
                                     *table_named("network_zones"),    *table_named("network_zone_records"),
                                     *table_named("network_peers")};
  return all;
}

std::string zone_key(const snapshot& from, std::string_view name) {
  for (auto& key : keys_of(from, network_tables().zones))
    if (key.ends_with('/' + lower(name))) return key;
  return {};
}

batch in_turn_with_networks(const snapshot& now) {
  constexpr const char* mark = "networks";
  return {{unchanged(now, table::counters, mark)}, {{table::counters, mark, make_uuid_v4()}}};
}

} // namespace troupe
