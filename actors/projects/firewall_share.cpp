#include "actors/projects/firewall_share.hpp"

#include "actors/records/listener_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/records.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

constexpr uint64_t rules_of_network = 32; // its router, switch and baseline

// OVN has no ranges of addresses, and needs up to 254 subnets for one.
uint64_t entries_of_item(std::string_view item) {
  auto range = item.find('-') == std::string_view::npos ? std::nullopt : parse_address_range(item);
  return range ? subnets_of(*range).size() : 1;
}

using set_sizes = std::map<std::string, uint64_t, std::less<>>; // by "$NAME"

set_sizes sizes_of_sets(const snapshot& records, const std::string& project) {
  set_sizes out;
  records.scan(network_tables().address_sets, project + '/', [&](std::string_view key, std::string_view bytes) {
    auto& size = out['$' + std::string{key.substr(project.size() + 1)}];
    message<schema::NetworkAddressSet>::from_bytes(bytes).read([&](auto set) {
      for (auto item : set.getAddresses()) size += entries_of_item(view(item));
    });
    return true;
  });
  return out;
}

// Each chassis of OVN has flows for each address of a set in each rule that names it.
void add_acl_usage(firewall_usage& to, const snapshot& records, const std::string& key, const set_sizes& sets) {
  auto record = load<schema::NetworkAcl>(records, network_tables().acls, key);
  if (!record) return;
  record->read([&](schema::NetworkAcl::Reader acl) {
    ++to.rules;
    for (auto rules : {acl.getEgress(), acl.getIngress()})
      for (auto rule : rules) {
        ++to.rules;
        for (auto list : {rule.getSource(), rule.getDestination(), rule.getSourcePort(), rule.getDestinationPort()})
          for (auto item : split_nonempty(view(list), ',')) {
            auto set = sets.find(trimmed(item));
            to.entries += set == sets.end() ? entries_of_item(item) : set->second;
          }
      }
  });
}

void add_listener_usage(firewall_usage& to, const address_listener& listener) {
  ++to.rules;
  for (const auto& entry : listener.ports)
    (listener.check ? to.rules : to.entries) += count_ports(entry.ports) * entry.targets.size();
}

std::set<std::string> acls_on(const snapshot& records, const network_id& id) {
  auto names = acl_names(shared_network(records, id).value_or(managed_network{}).config);
  for (const auto& [nic, port] : ports_of(records, id))
    std::ranges::move(acl_names(port.options), std::back_inserter(names));
  return {names.begin(), names.end()};
}

bool has_firewall_share(const project_facts& in) {
  return shares::firewall_rules.limit_in(in.config) || shares::firewall_entries.limit_in(in.config);
}

outcome<void> check_growth(const project_facts& in, const firewall_usage& before, const firewall_usage& after) {
  if (after.rules > before.rules) TRY(shares::firewall_rules.check(in, after.rules));
  return after.entries > before.entries ? shares::firewall_entries.check(in, after.entries) : outcome<void>{};
}

outcome<void> check_firewall_write(snapshot records, const std::string& project, const write& change) {
  auto before = firewall_usage_of(records, project);
  records.add({&change, 1});
  return check_growth(find_project(records, project), before, firewall_usage_of(records, project));
}

} // namespace

firewall_usage firewall_usage_of(const snapshot& records, const std::string& project) {
  auto sets = sizes_of_sets(records, project);
  firewall_usage out{sets.size()};
  for (const auto& [name, size] : sets) out.entries += size;
  for (const auto& key : keys_of(records, table::networks, project + '/')) {
    out.rules += rules_of_network;
    for (const auto& acl : acls_on(records, network_id::of_key(key)))
      add_acl_usage(out, records, in_project(project, acl), sets);
    for (const auto& listener : listeners_of(records, network_id::of_key(key))) add_listener_usage(out, listener);
  }
  return out;
}

outcome<void> keep_firewall_share(resource_change& change) {
  if (const auto& head = *change.plan.head; !head.former_id.empty() && !acts_for_tenant(head.who))
    return {}; // a recovery brings back what existed
  if ((!change.creates() && !change.updates()) || !has_firewall_share(find_project(change.records, change.id.project)))
    return {};
  auto check = [&db = change.with.db, project = change.id.project,
                wanted = write{change.id.place().first, change.id.key(), change.stored()}] {
    return check_firewall_write(db.read(), project, wanted);
  };
  also_admit(
      change.plan,
      [check, seen = in_turn_with_networks(change.records).conditions.front()](const snapshot& now) -> outcome<batch> {
        if (now.get(seen.where, seen.key) != seen.value) TRY(check());
        return in_turn_with_networks(now);
      });
  return check();
}

outcome<void> check_firewall_share(const snapshot& records, const network_id& network,
                                   const std::vector<std::string>& acls) {
  if (acls.empty()) return {};
  auto in = find_project(records, network.project);
  if (!has_firewall_share(in)) return {};
  firewall_usage more;
  for (auto used = acls_on(records, network); const auto& acl : acls)
    if (used.insert(acl).second)
      add_acl_usage(more, records, in_project(in.name, acl), sizes_of_sets(records, in.name));
  auto before = more.rules == 0 ? more : firewall_usage_of(records, in.name);
  return check_growth(in, before, {before.rules + more.rules, before.entries + more.entries});
}

} // namespace troupe
