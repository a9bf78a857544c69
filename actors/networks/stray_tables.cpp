#include "actors/networks/stray_tables.hpp"

#include "actors/config/instance_firewall.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "net/firewall/ruleset.hpp"
#include "net/firewall/tables.hpp"

#include <atomic>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr warning_kind stray_tables_left{"Outdated firewall rules are in effect", schema::Warning::Severity::HIGH};

bool is_table_of(const state_dir& dir, std::string_view name) {
  return name.starts_with(firewall_name(dir, {"default", ""})) || name.starts_with(instance_firewall_name(dir, ""));
}

// The rules of an instance that is starting or changing may be those of its status or of its spec.
bool may_have_table(const snapshot& records, const spec_record& spec, const status_record& status) {
  return status.read([&](schema::InstanceStatus::Reader s) {
    if (s.getState() == instance_state::STOPPED) return false;
    expansion live;
    live.config = to_map(s.getConfig());
    live.devices = to_map(s.getDevices());
    return has_rules(live) || has_rules(spec.read([&](auto it) { return expand(records, it); }));
  });
}

// After the daemon's start, their owners may not have claimed them yet.
void erase_owned_tables(const snapshot& records, const state_dir& dir, std::set<std::string>& names) {
  for (const auto& network : all_networks(records)) names.erase(firewall_name(dir, network.id()));
  if (names.empty()) return;
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    auto slash = key.find('/');
    auto at = names.find(instance_firewall_name(dir, instance_key(key.substr(0, slash), key.substr(slash + 1))));
    if (at == names.end()) return true;
    auto spec = load<schema::InstanceSpec>(records, table::instances, key);
    if (spec && may_have_table(records, *spec, status_record::from_bytes(bytes))) names.erase(at);
    return !names.empty();
  });
}

outcome<void> delete_stray_tables(const store& db, const state_dir& dir) {
  auto names = TRY(list_table_names());
  std::erase_if(names, [&](const std::string& name) { return !is_table_of(dir, name); });
  for (const auto& claimed : firewall_table_names()) names.erase(claimed);
  if (!names.empty()) erase_owned_tables(db.read(), dir, names);
  for (const auto& name : names)
    if (TRY(delete_unclaimed_firewall(name))) log().warn("Deleted the outdated firewall table {}", name);
  return {};
}

} // namespace

stray_table_sweeper::stray_table_sweeper(caf::event_based_actor* self, services& with)
    : with_{with}, sweeps_{self, [this] { sweep(); }}, callbacks_{self} {
  if (!with.kernel || !with.kernel->problem().empty()) return;
  const auto request_sweep = callbacks_.callback<>([this] { sweeps_.request(); });
  const auto notify = [&with, is_requested = is_requested_, request_sweep](const host_watch::notice& table) {
    if ((table.name.empty() || is_table_of(with.dir, table.name)) && !is_requested->exchange(true)) request_sweep();
  };
  watch_ = with.kernel->subscribe({.unclaimed_tables = true}, notify);
  sweeps_.request();
}

void stray_table_sweeper::sweep() {
  *is_requested_ = false;
  const auto swept = run_blocking(with_.blocking, [&with = with_] { return delete_stray_tables(with.db, with.dir); });
  if (swept)
    resolve_warning(with_, stray_tables_left, "", "/1.0");
  else
    raise_warning(with_, stray_tables_left, "", "/1.0", swept.error().message);
}

} // namespace troupe
