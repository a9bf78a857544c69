#include "actors/storage/attached_snapshots.hpp"

#include "actors/records/project_homes.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

/// The custom volumes of the snapshot's expanded devices that exist, by device.
std::map<std::string, volume_record> attached_volumes(const snapshot& records, const instance_and_snapshot& of) {
  auto effective = of.taken.read([&](schema::SnapshotSpec::Reader s) {
    return expand(records, of.project, to_vector(s.getProfiles()), {}, to_map(s.getDevices()));
  });
  auto home = home_of(records, of.project, feature::volumes);
  std::map<std::string, volume_record> out;
  for (auto& [name, device] : effective.devices) {
    if (!is_custom_disk(device)) continue;
    if (auto record = find_volume(records, volume_of_disk(home, device))) out.emplace(name, *record);
  }
  return out;
}

bool is_exclusive(const snapshot& records, const instance_and_snapshot& of, const volume_place& where) {
  auto own = url_of_in("instances", of.project, of.instance);
  return std::ranges::all_of(users_of_volume(records, where),
                             [&](auto& user) { return user == own || user.starts_with("/1.0/profiles/"); });
}

outcome<void> check_may(const saga& plan, const snapshot& records, const std::string& entitlement,
                        const std::string& device, const instance_and_snapshot& of, const volume_place& where) {
  if (plan.head->who.may(entitlement, volume_entity(of.project, where)))
    return check_not_on_other_member(records, where);
  return fail(fault::forbidden,
              "Device \"" + device + "\": its storage volume requires the entitlement " + entitlement);
}

struct attached_snapshot {
  volume_record volume;
  volume_snapshot taken;
};

/// By device, for each device that was included. nullopt: the volume or its snapshot no longer exists.
std::map<std::string, std::optional<attached_snapshot>> attached_snapshots(const snapshot& records,
                                                                           const instance_and_snapshot& of) {
  auto created_at = [](auto& record) { return record.read([](auto s) { return s.getCreatedAt(); }); };
  std::map<std::string, std::optional<attached_snapshot>> out;
  for (auto& device : of.taken.read([](auto s) { return to_vector(s.getAttachedVolumes()); })) out[device];
  for (auto& [device, volume] : attached_volumes(records, of))
    for (auto& each : snapshots_of(records, place_of(volume)))
      if (out.contains(device) && created_at(each) == created_at(of.taken)) out[device] = {volume, each};
  return out;
}

// A snapshot from another server lacks the list of its disks. It had them all if each has a snapshot of its time.
snapshot_record with_found_volumes(const snapshot& records, const instance_and_snapshot& of) {
  if (of.taken.read([](auto s) { return s.hasAttachedVolumes(); })) return of.taken;
  std::vector<std::string> devices;
  std::set<std::string> seen;
  for (auto& [device, volume] : attached_volumes(records, of))
    if (content_of(volume) != "iso" && seen.insert(place_of(volume).key()).second) devices.push_back(device);
  auto out =
      changed(of.taken, [&](schema::SnapshotSpec::Builder s) { fill(s.initAttachedVolumes(count(devices)), devices); });
  auto is_found = [](const auto& each) { return each.second.has_value(); };
  return !devices.empty() && std::ranges::all_of(attached_snapshots(records, {of.project, of.instance, out}), is_found)
             ? out
             : of.taken;
}

} // namespace

outcome<bool> includes_volumes(std::string_view mode) {
  if (mode.empty() || mode == "root" || mode == "all-exclusive") return mode == "all-exclusive";
  return fail(fault::invalid, "The disk volumes mode must be \"root\" or \"all-exclusive\"");
}

outcome<std::vector<std::string>> snapshot_attached(saga& plan, const snapshot& records,
                                                    const instance_and_snapshot& of) {
  auto wanted = of.taken.read([&](schema::SnapshotSpec::Reader s) {
    auto description = "Taken with snapshot " + of.instance + '/' + text(s.getName()) + " of project " + of.project;
    return new_volume_snapshot{"", description, s.getCreatedAt(), s.getExpiresAt()};
  });
  std::vector<std::string> devices;
  std::set<std::string> seen; // a volume may be attached twice
  for (auto& [device, volume] : attached_volumes(records, of)) {
    auto where = place_of(volume);
    if (content_of(volume) == "iso" || !seen.insert(where.key()).second || !is_exclusive(records, of, where)) continue;
    TRY(check_may(plan, records, "can_manage_snapshots", device, of, where));
    TRY(add_volume_snapshot(plan, records, volume, wanted));
    devices.push_back(device);
  }
  return devices;
}

outcome<void> restore_attached(saga& plan, const snapshot& records, const instance_and_snapshot& given) {
  const instance_and_snapshot of{given.project, given.instance, with_found_volumes(records, given)};
  if (!of.taken.read([](auto s) { return s.hasAttachedVolumes(); }))
    return fail(fault::invalid, "The snapshot includes only the root disk; restore it with disk volumes mode \"root\"");
  for (auto& [name, found] : attached_snapshots(records, of)) {
    auto whose = "Device \"" + name + "\": ";
    if (!found) return fail(fault::invalid, whose + "the snapshot of its storage volume no longer exists");
    auto where = place_of(found->volume);
    TRY(check_may(plan, records, "can_edit", name, of, where));
    auto exclusive = [of, where, whose](const snapshot& now) -> outcome<batch> {
      if (is_exclusive(now, of, where)) return batch{};
      return fail(fault::in_use, whose + "its storage volume is shared with another instance, and cannot be restored");
    };
    TRY(exclusive(records));
    also_admit(plan, exclusive);
    add_volume_restore(plan, records, found->volume, found->taken);
  }
  return {};
}

outcome<void> remove_attached(saga& plan, const snapshot& records, const instance_and_snapshot& of) {
  for (auto& [device, found] : attached_snapshots(records, of)) {
    if (!found) continue;
    auto where = place_of(found->volume);
    TRY(check_may(plan, records, "can_manage_snapshots", device, of, where));
    add_snapshot_removal(plan, records, where, found->taken);
  }
  return {};
}

} // namespace troupe
