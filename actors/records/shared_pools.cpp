#include "actors/records/shared_pools.hpp"

#include "actors/records/cluster_features.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_homes.hpp"

namespace troupe {
namespace {

constexpr uint32_t volume_taking_format = 10;

/// Unless its pool is local or concurrent.
std::optional<volume_record> exclusive_volume(const snapshot& records, const std::string& key) {
  auto record = is_clustered(records) ? load<schema::VolumeSpec>(records, table::custom_volumes, key) : std::nullopt;
  if (!record || is_concurrent_pool(records, place_of(*record).pool)) return std::nullopt;
  return holder_of(records, member_of(*record), place_of(*record).pool).empty() ? std::nullopt : record;
}

bool can_write(const config_map& disk, const volume_record& volume) {
  return !is_true(get(disk, "readonly")) && content_of(volume) != "iso";
}

bool has_only_readers(const snapshot& records, const volume_record& volume) {
  auto writes = [&](const spec_record& user) {
    auto effective = user.read([&](auto s) { return expand(records, s); });
    return std::ranges::any_of(effective.devices, [&](auto& one) {
      return is_disk_of(records, effective.project, one.second, place_of(volume)) && can_write(one.second, volume);
    });
  };
  return all_members_have_format(records, handover_format) &&
         (content_of(volume) == "iso" ||
          std::ranges::none_of(instances_with_volume(records, place_of(volume)), writes));
}

} // namespace

bool can_take_volumes(const snapshot& records, member_id from, member_id to, const std::string& pool) {
  return is_clustered(records) && !holder_of(records, from, pool).empty() && !holder_of(records, to, pool).empty() &&
         all_members_have_format(records,
                                 volume_taking_format); // any of them may be the leader, which validates the commit
}

std::vector<spec_record> instances_with_volume(const snapshot& records, const volume_place& where) {
  std::vector<spec_record> out;
  expander expanded{records};
  auto visit = [&](std::string_view, std::string_view bytes) {
    auto spec = spec_record::from_bytes(bytes);
    bool has_it = spec.read([&](schema::InstanceSpec::Reader s) {
      return std::ranges::any_of(expanded(s).devices, [&](auto& device) {
        return is_disk_of(records, view(s.getProject()), device.second, where);
      });
    });
    if (has_it) out.push_back(std::move(spec));
    return true;
  };
  scan_possible_users(records, table::instances, {table::custom_volumes, where.key()}, visit);
  return out;
}

outcome<void> check_no_user_elsewhere(const snapshot& records, const volume_place& where) {
  if (!is_clustered(records) || !(is_concurrent_pool(records, where.pool) || exclusive_volume(records, where.key())))
    return {};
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

bool is_read_on_all_members(const snapshot& records, std::string_view project, const config_map& device) {
  auto volume = exclusive_volume(records, volume_key_of(records, project, device));
  return volume && !can_write(device, *volume) && has_only_readers(records, *volume);
}

bool is_tied_to_users(const snapshot& records, const volume_place& where) {
  auto volume = exclusive_volume(records, where.key());
  return !is_concurrent_pool(records, where.pool) && !(volume && has_only_readers(records, *volume)) &&
         !instances_with_volume(records, where).empty();
}

outcome<void> check_new_writers(const snapshot& records, std::string_view project, const device_map& before,
                                const device_map& devices) {
  for (const auto& [name, device] : devices) {
    if (!is_custom_disk(device) || (before.contains(name) && before.at(name) == device)) continue;
    auto volume = exclusive_volume(records, volume_key_of(records, project, device));
    if (!volume || !can_write(device, *volume)) continue;
    for (const auto& user : instances_with_volume(records, place_of(*volume)))
      if (auto there = location_in(table::instances, user.bytes()); member_at(there) != member_of(*volume))
        return fail(fault::in_use, "Storage volume \"" + place_of(*volume).name +
                                       "\" needs readonly=true while an instance on cluster member \"" +
                                       shown_location(records, there) + "\" has it");
  }
  return {};
}

std::string volume_key_of(const snapshot& records, std::string_view project, const config_map& device) {
  return volume_of_disk(records, project, device).key();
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
    auto own = records.get(table::instances, in_project(project, instance));
    bool is_apart = !own || member_at(location_in(table::instances, *own)) != member_of(*record);
    if (is_apart && is_read_on_all_members(records, project, device)) continue;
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
