#include "actors/instances/actor/record_updates.hpp"

#include "actors/config/instance_nics.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/launch.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/network_records.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "backends/storage/ids/disk_ids.hpp"

namespace troupe {
namespace {

constexpr warning_kind machine_type_changed{"Machine type of a VM has changed", schema::Warning::Severity::LOW};

bool is_used_by_another_guest(const snapshot& records, std::string_view own_id, std::string_view mac_address) {
  const auto candidates = candidate_keys(records, table::instances, identifier_mention(mac_address));
  return std::ranges::any_of(candidates, [&](const std::string& id) {
    if (id == own_id) return false;
    const auto other = load<schema::InstanceSpec>(records, table::instances, id).value();
    return shown_status_of(records, *other.view()).view()->getMonitor() > 0;
  });
}

// A copy can have the MAC addresses of its original (lxc copy --refresh), so that it can stand in for it.
void drop_addresses_of_running_original(const instance& me, const snapshot& records, config_map& config) {
  if (get(config, "volatile.apply_template") != "copy") return;
  std::erase_if(config, [&](const auto& entry) {
    return entry.first.starts_with("volatile.") && entry.first.ends_with(".hwaddr") &&
           is_used_by_another_guest(records, me.id(), entry.second);
  });
}

config_map completed_config(const instance& me, const spec_record& spec, bool is_starting) {
  const auto records = me.services.db.read();
  auto config = to_map(spec.view()->getConfig());
  if (is_starting) drop_addresses_of_running_original(me, records, config);
  settle_volatile(me.name, config, with_ports(records, expand(records, *spec.view())));
  return config;
}

batch replacing(const instance& me, const spec_record& before, const spec_record& after) {
  return {.conditions = {{table::instances, me.id(), std::string{before.bytes()}}}, .writes = {put_record(me, after)}};
}

outcome<spec_record> complete_record(instance& me, bool is_starting) {
  const auto spec = me.spec();
  if (!spec) return fail(fault::not_found, "Instance not found");
  const auto config = completed_config(me, *spec, is_starting);
  if (config == to_map(spec->view()->getConfig())) return *spec;
  auto completed = with_config(*spec, config);
  TRY(me.commit(replacing(me, *spec, completed)));
  return completed;
}

void record_machine_type(const instance& me, const std::string& type, config_map& config) {
  const auto former = std::exchange(config[qemu::machine_type_key], type);
  if (!former.empty() && former != type)
    me.raise_warning(machine_type_changed, "It has started as " + type + " instead of " + former);
}

spec_record without_saved_state(const spec_record& spec) {
  return changed(spec, [](schema::InstanceSpec::Builder record) { record.setStateful(false); });
}

} // namespace

outcome<spec_record> complete_record_for_start(instance& me) { return complete_record(me, true); }

void follow_record(instance& me) {
  if (!me.spec()) return;
  if (const auto guest = me.state.guest()) guest->follow_config();
  const auto spec = complete_record(me, false);
  if (!spec) return warn_not_applied(me, "Cannot apply its profiles", spec.error());
  if (const auto guest = me.state.guest()) guest->devices->follow_record();
}

void add_record_after_start(const instance& me, const launched_guest& guest, batch& commit) {
  const auto records = me.services.db.read();
  const auto spec = own_instance(records, me.id());
  if (!spec) return;
  const auto before = to_map(spec->view()->getConfig());

  auto config = before;
  config.erase("volatile.apply_template");
  config.insert(guest.image_defaults.begin(), guest.image_defaults.end());
  if (!guest.process.machine_type.empty()) record_machine_type(me, guest.process.machine_type, config);
  const auto maps = maps_of(guest.ids, get(guest.live.config, "raw.idmap"));
  record_disk_idmap(config, maps && guest.volumes.root.shifted_on_disk ? idmap_json(*maps) : "");
  if (config == before && !spec->view()->getStateful()) return;

  // Another member may take the instance over meanwhile.
  if (is_clustered(records)) commit.conditions.push_back(unchanged(records, table::instances, me.id()));
  commit.writes.push_back(put_record(me, without_saved_state(with_config(*spec, config))));
}

void add_report_for_failover(const instance& me, batch& commit) {
  const auto records = me.services.db.read();
  const auto spec = find_lease(records, own_member(records)) ? me.spec() : std::nullopt;
  const auto pool = spec ? me.services.pools->find(text(spec->view()->getPool())) : nullptr;
  if (!pool || pool->shared() == nullptr) return;
  commit.conditions.push_back({table::instances, me.id(), std::string{spec->bytes()}});
  const auto key = report_key(own_location(records), table::statuses, me.id());
  commit.writes.push_back(put(table::reports, key, me.status.record()));
}

void forget_saved_state(const instance& me) {
  const auto spec = own_instance(me.services.db.read(), me.id());
  if (spec && spec->view()->getStateful())
    propose_quietly(me.actor, me.services, replacing(me, *spec, without_saved_state(*spec)));
}

} // namespace troupe
