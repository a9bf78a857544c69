#include "actors/records/shared_pools.hpp"

#include "actors/records/cluster_features.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/project_homes.hpp"

namespace troupe {
namespace {

constexpr uint32_t volume_taking_format = 10;

} // namespace

bool can_take_volumes(const snapshot& records, member_id from, member_id to, const std::string& pool) {
  return is_clustered(records) && !holder_of(records, from, pool).empty() && !holder_of(records, to, pool).empty() &&
         all_members_have_format(records,
                                 volume_taking_format); // any of them may be the leader, which validates the commit
}

std::vector<spec_record> instances_with_volume(const snapshot& records, const volume_place& where) {
  std::vector<spec_record> out;
  expander expanded{records};
  records.scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
    auto spec = spec_record::from_bytes(bytes);
    bool has_it = spec.read([&](schema::InstanceSpec::Reader s) {
      return std::ranges::any_of(expanded(s).devices, [&](auto& device) {
        return is_disk_of(records, view(s.getProject()), device.second, where);
      });
    });
    if (has_it) out.push_back(std::move(spec));
    return true;
  });
  return out;
}

outcome<void> check_no_user_elsewhere(const snapshot& records, const volume_place& where) {
  if (!is_clustered(records) || !is_concurrent_pool(records, where.pool)) return {};
  member_lookup members{records};
  for (auto& user : instances_with_volume(records, where)) {
    auto location = location_in(table::instances, user.bytes());
    auto state = user.read([&](auto s) { return members.status_of(s); }).read([](auto s) { return s.getState(); });
    if (!members.is_here(location) && state != schema::InstanceStatus::State::STOPPED)
      return fail(fault::in_use,
                  "The storage volume is in use by the instance \"" +
                      user.read([](auto s) { return text(s.getName()); }) + "\" on cluster member \"" +
                      members.name_at(location) + '"',
                  user.read([](auto s) { return url_of_in("instances", view(s.getProject()), view(s.getName())); }));
  }
  return {};
}

std::string volume_key_of(const snapshot& records, std::string_view project, const config_map& device) {
  return volume_place{home_of(records, project, feature::volumes), std::string{get(device, "pool")},
                      std::string{get(device, "source")}}
      .key();
}

volumes_by_key following_volumes(const snapshot& records, std::string_view project, std::string_view instance,
                                 const device_map& devices) {
  auto is_it = [&](const spec_record& user) {
    return user.read([&](auto s) { return view(s.getProject()) == project && view(s.getName()) == instance; });
  };
  volumes_by_key out;
  for (auto& [name, device] : devices) {
    if (!is_custom_disk(device) || !is_clustered(records) || is_concurrent_pool(records, get(device, "pool"))) continue;
    auto key = volume_key_of(records, project, device);
    auto record = load<schema::VolumeSpec>(records, table::custom_volumes, key);
    if (!record || !check_not_server_volume(*record)) continue;
    auto where = place_of(*record);
    if (can_take_volumes(records, member_of(*record), member_of(*record), where.pool) &&
        std::ranges::all_of(instances_with_volume(records, where), is_it))
      out.emplace(std::move(key), std::move(*record));
  }
  return out;
}

volumes_by_key following_volumes(const snapshot& records, schema::InstanceSpec::Reader instance) {
  return following_volumes(records, view(instance.getProject()), view(instance.getName()),
                           expand(records, instance).devices);
}

} // namespace troupe
