#include "actors/store/member_references.hpp"

#include "actors/records/leases.hpp"
#include "actors/records/shared_pools.hpp"
#include "messages/try.hpp"

#include <set>

namespace troupe {
namespace {

std::set<std::string> written_at(const batch& what, table where, const std::string& location) {
  std::set<std::string> out;
  for (auto& one : what.writes)
    if (one.where == where && one.value && location_in(where, *one.value) == location) out.insert(one.key);
  return out;
}

// The instances of a member whose lease is revoked do not count: they cannot run.
outcome<void> check_users_follow(const snapshot& records, const batch& what, const write& volume,
                                 const std::string& location) {
  auto before = records.get(volume.where, volume.key);
  if (!before || location_in(volume.where, *before) == location) return {};
  if (!is_tied_to_users(records, place_of(volume_record::from_bytes(*before)))) return {};
  auto following = written_at(what, table::instances, location);
  for (auto& user : instances_with_volume(records, place_of(volume_record::from_bytes(*before)))) {
    auto key = user.read([](auto s) { return in_project(view(s.getProject()), view(s.getName())); });
    auto there = location_in(table::instances, user.bytes());
    if (there != location && !following.contains(key) && !is_revoked(find_lease(records, member_at(there))))
      return fail(fault::in_use, "The storage volume " + volume.key + " is in use by the instance " + key,
                  url_of_in("instances", key.substr(0, key.find('/')), key.substr(key.find('/') + 1)));
  }
  return {};
}

outcome<void> check_arrival(const snapshot& records, const batch& what, const write& one) {
  auto member = find_member(records, member_at(location_in(one.where, *one.value)));
  if (!member || member->state == member_state::LEAVING)
    return fail(fault::wrong_state, "The server is being removed from the cluster");
  if (one.where != table::instances) return check_users_follow(records, what, one, member->location());
  auto before = records.get(one.where, one.key);
  bool comes = !before || location_in(one.where, *before) != member->location();
  if (comes && is_evacuated(*member))
    return fail(fault::wrong_state, "Cluster member \"" + member->name + "\" is evacuated");
  auto expanded = [&](std::string_view record) {
    return spec_record::from_bytes(record).read([&](auto s) { return expand(records, s); });
  };
  auto now = expanded(*one.value);
  TRY(check_volumes_at(records, now.project, now.devices, member->location(),
                       written_at(what, table::custom_volumes, member->location())));
  return check_new_writers(records, now.project, before ? expanded(*before).devices : device_map{}, now.devices);
}

outcome<void> check_departure(const snapshot& records, const batch& what, const write& member) {
  if (member_record::from_bytes(*member.value).read([](auto m) { return m.getState(); }) != member_state::LEAVING)
    return {};
  for (auto& thing : things_at(records, member.key)) {
    auto erases = [&](const write& one) { return !one.value && one.where == thing.first && one.key == thing.second; };
    if (std::none_of(what.writes.begin(), what.writes.end(), erases))
      return fail(fault::in_use, "The member still has " +
                                     std::string{thing.first == table::instances ? "instance" : "storage volume"} +
                                     " \"" + thing.second + "\"; move or delete it first");
  }
  return {};
}

} // namespace

outcome<void> check_locations(const snapshot& records, const batch& what) {
  outcome<void> good;
  for (auto& one : what.writes) {
    if (!good || !one.value) continue;
    if (one.where == table::members) good = check_departure(records, what, one);
    if (one.where == table::instances || one.where == table::custom_volumes) good = check_arrival(records, what, one);
  }
  return good;
}

void count_instances(batch& what, const snapshot& records) {
  std::map<std::string, int64_t> more;
  std::set<std::string_view> seen; // the last write of a key counts
  for (auto one = what.writes.rbegin(); one != what.writes.rend(); ++one) {
    if (one->where != table::instances || !seen.insert(one->key).second) continue;
    if (auto before = records.get(one->where, one->key)) --more[location_in(one->where, *before)];
    if (one->value) ++more[location_in(one->where, *one->value)];
  }
  for (auto& [location, difference] : more)
    if (auto count = static_cast<int64_t>(instances_on(records, location)) + difference; difference != 0)
      what.writes.push_back(instance_count(location, static_cast<size_t>(std::max<int64_t>(count, 0))));
}

} // namespace troupe
