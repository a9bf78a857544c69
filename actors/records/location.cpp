#include "actors/records/location.hpp"

#include "actors/records/project_homes.hpp"
#include "actors/records/shared_pools.hpp"
#include "persist/tables.hpp"

namespace troupe {
namespace {

template <class Schema>
bool is_at(const message<Schema>& record, std::string_view location) {
  return record.read([&](auto r) { return member_at(view(r.getLocation())) == member_at(location); });
}

template <class Schema>
std::optional<message<Schema>> own(const snapshot& records, table where, std::string_view key) {
  auto record = load<Schema>(records, where, key);
  return record && is_at(*record, own_location(records)) ? record : std::nullopt;
}

template <class Schema, class Use>
void each_own(const snapshot& records, table where, std::string_view beginning, const Use& use) {
  auto here = own_location(records);
  records.scan(where, beginning, [&](std::string_view key, std::string_view bytes) {
    auto record = message<Schema>::from_bytes(bytes);
    if (is_at(record, here)) use(std::string{key}, record);
    return true;
  });
}

} // namespace

std::optional<spec_record> own_instance(const snapshot& records, std::string_view key) {
  return own<schema::InstanceSpec>(records, table::instances, key);
}

std::optional<volume_record> own_volume(const snapshot& records, std::string_view key) {
  return own<schema::VolumeSpec>(records, table::custom_volumes, key);
}

void each_own_instance(const snapshot& records, std::string_view beginning,
                       const std::function<void(const std::string&, schema::InstanceSpec::Reader)>& use) {
  each_own<schema::InstanceSpec>(records, table::instances, beginning, [&](const std::string& key, auto& record) {
    record.read([&](auto spec) { use(key, spec); });
  });
}

void each_own_volume(const snapshot& records, std::string_view beginning,
                     const std::function<void(const std::string&, const volume_record&)>& use) {
  each_own<schema::VolumeSpec>(records, table::custom_volumes, beginning, use);
}

member_id other_owner(const snapshot& records, std::string_view key) {
  auto self = own_member(records);
  auto spec = self == 0 ? std::nullopt : load<schema::InstanceSpec>(records, table::instances, key);
  auto owner = spec ? spec->read([](auto s) { return member_at(view(s.getLocation())); }) : self;
  return owner == self ? 0 : owner;
}

outcome<void> check_not_elsewhere(const snapshot& records, std::string_view key) {
  auto owner = other_owner(records, key);
  if (owner == 0) return {};
  return fail(fault::wrong_state,
              "The instance is on cluster member \"" + shown_location(records, location_of_member(owner)) + '"');
}

const member_lookup::place& member_lookup::at(std::string_view location) {
  if (auto known = known_.find(location); known != known_.end()) return known->second;
  auto member = find_member(records_, member_at(location));
  auto found =
      member ? place{member->name, member->id == own_member(records_), member->online} : place{std::string{location}};
  return known_.emplace(location, std::move(found)).first->second;
}

status_record member_lookup::status_of(schema::InstanceSpec::Reader spec) {
  static const status_record never_ran;
  auto key = in_project(view(spec.getProject()), view(spec.getName()));
  auto location = view(spec.getLocation());
  auto& owner = at(location);
  if (owner.is_here) return load<schema::InstanceStatus>(records_, table::statuses, key).value_or(never_ran);
  auto status = load<schema::InstanceStatus>(records_, table::reports, report_key(location, table::statuses, key))
                    .value_or(never_ran);
  return owner.online ? status : changed(status, [](auto s) {
    s.setState(schema::InstanceStatus::State::ERROR);
    s.disownConditions();
  });
}

std::string report_key(std::string_view location, table where, std::string_view key) {
  return std::string{location} + '/' + row_of(where).name + '/' + std::string{key};
}

std::string location_in(table where, std::string_view record) {
  auto location = [](auto spec) { return text(spec.getLocation()); };
  return where == table::instances ? spec_record::from_bytes(record).read(location)
                                   : volume_record::from_bytes(record).read(location);
}

std::vector<record_key> things_at(const snapshot& records, std::string_view location) {
  std::vector<record_key> out;
  for (auto where : {table::instances, table::custom_volumes})
    records.scan(where, "", [&](std::string_view key, std::string_view bytes) {
      if (location_in(where, bytes) == location) out.emplace_back(where, key);
      return true;
    });
  return out;
}

bool is_report_of(std::string_view report, table where) {
  return report.substr(report.find('/') + 1).starts_with(std::string{row_of(where).name} + '/');
}

outcome<void> check_volumes_at(const snapshot& records, std::string_view project, const device_map& devices,
                               std::string_view location, const std::set<std::string>& coming) {
  for (auto& [name, device] : devices) {
    if (get(device, "type") != "disk" || get(device, "pool").empty() || is_root(device)) continue;
    auto place = volume_of_disk(records, project, device);
    if (coming.contains(place.key()) || is_concurrent_pool(records, place.pool)) continue;
    auto volume = records.get(table::custom_volumes, place.key());
    if (auto there = volume ? location_in(table::custom_volumes, *volume) : std::string{location};
        there != location && !is_read_on_all_members(records, project, device))
      return fail(fault::invalid, "Storage volume \"" + place.name + "\" is on cluster member \"" +
                                      shown_location(records, there) + '"');
  }
  return {};
}

size_t instances_on(const snapshot& records, std::string_view location) {
  return std::stoul(std::string{records.get(table::counters, instance_count(location, 0).key).value_or("0")});
}

write instance_count(std::string_view location, size_t count) {
  return {table::counters, "instances on/" + std::string{location},
          count == 0 ? std::nullopt : std::optional{std::to_string(count)}};
}

} // namespace troupe
