#include "actors/records/lost_member.hpp"

#include "actors/records/leases.hpp"
#include "actors/records/shared_pools.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

// A volume for the server's own images or backups cannot change its member.
bool survives_member(const snapshot& records, const record_key& resource) {
  auto bytes = records.get(resource.first, resource.second);
  auto member = bytes ? find_member(records, member_at(location_in(resource.first, *bytes))) : std::nullopt;
  bool is_instance = resource.first == table::instances;
  if (!member || (!is_instance && !check_not_server_volume(volume_record::from_bytes(*bytes)))) return false;
  auto pool = is_instance ? spec_record::from_bytes(*bytes).read([](auto s) { return text(s.getPool()); })
                          : place_of(volume_record::from_bytes(*bytes)).pool;
  auto config = member->record.read([](auto m) { return to_map(m.getConfig()); });
  return !holder_of(records, member->id, pool).empty() &&
         std::ranges::count(words_of(get(config, lost_pools_key)), pool) == 0;
}

std::string title_of_resource(const record_key& resource) {
  return (resource.first == table::instances ? "instance \"" : "storage volume \"") + resource.second + '"';
}

outcome<void> check_survivors_have_moved(const snapshot& records, const member_facts& member) {
  std::vector<std::string> left;
  for (auto& resource : things_at(records, member.location()))
    if (survives_member(records, resource)) left.push_back(title_of_resource(resource));
  if (left.empty()) return {};
  return fail(fault::in_use, "Cluster member \"" + member.name +
                                 "\" still has data on shared pools: " + joined(left, ", ") +
                                 ". If a pool is lost too, name it in the member's " + lost_pools_key);
}

std::vector<std::string> lost_disks_of(const snapshot& records, const spec_record& instance) {
  std::vector<std::string> out;
  auto effective = instance.read([&](auto s) { return expand(records, s); });
  for (auto& [name, device] : effective.devices) {
    if (!is_custom_disk(device)) continue;
    auto key = volume_key_of(records, effective.project, device);
    auto volume = records.get(table::custom_volumes, key);
    if (volume && location_in(table::custom_volumes, *volume) == location_in(table::instances, instance.bytes()) &&
        !survives_member(records, {table::custom_volumes, key}))
      out.push_back(name);
  }
  return out;
}

spec_record without_lost_disks(const snapshot& records, const spec_record& instance) {
  auto devices = instance.read([](auto s) { return to_map(s.getDevices()); });
  for (auto& name : lost_disks_of(records, instance)) devices[name] = {{"type", "none"}};
  return changed(instance, [&](schema::InstanceSpec::Builder s) {
    fill(s.initDevices(static_cast<unsigned>(devices.size())), devices);
  });
}

} // namespace troupe
