#include "actors/records/volume_records.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/nic_kind.hpp"

namespace troupe {

std::string driver_name_of(const snapshot& records, std::string_view pool) {
  auto record = load<schema::PoolSpec>(records, table::pools, pool);
  return record ? record->read([](auto p) { return text(p.getDriver()); }) : "";
}

bool is_concurrent_pool(const snapshot& records, std::string_view pool) {
  return traits_of(driver_name_of(records, pool)).is_concurrent;
}

outcome<void> check_pool_holds(const snapshot& records, std::string_view pool, pool_content wanted) {
  auto driver = driver_name_of(records, pool);
  auto holds = traits_of(driver).holds;
  if (holds == wanted || (holds == pool_content::volumes && wanted == pool_content::file_systems)) return {};
  auto* what = holds == pool_content::buckets        ? "holds only buckets"
               : holds == pool_content::file_systems ? "holds only custom file system volumes"
                                                     : "holds no buckets; use a cephobject pool";
  return fail(fault::unsupported, "The storage pool \"" + std::string{pool} + "\" of driver " + driver + ' ' + what);
}

std::string content_of(const volume_record& record) {
  return record.read([](schema::VolumeSpec::Reader v) { return text(v.getContentType()); });
}

volume_place place_of(const snapshot& records, const header& head, const std::string& pool, const std::string& name) {
  return {home_of(records, head.project, feature::volumes), pool, name};
}

outcome<volume_record> find_volume(const snapshot& records, const volume_place& where) {
  auto record = load<schema::VolumeSpec>(records, table::custom_volumes, where.key());
  return record ? outcome<volume_record>{*record} : fail(fault::not_found, "Storage volume not found");
}

volume_place server_volume(std::string_view value) {
  auto slash = value.find('/');
  return {"default", std::string{value.substr(0, slash)}, std::string{value.substr(slash + 1)}};
}

outcome<void> check_not_server_volume(const volume_record& record) {
  auto key = record.read([](auto v) { return text(v.getServerKey()); });
  return key.empty() ? outcome<void>{}
                     : fail(fault::in_use, "The storage volume is in use by the server, as its " + key);
}

bool is_custom_disk(const config_map& device) {
  return get(device, "type") == "disk" && get(device, "path") != "/" && !get(device, "pool").empty();
}

volume_place volume_of_disk(const std::string& home, const config_map& disk) {
  return {home, std::string{get(disk, "pool")}, disk_source_of(disk).volume};
}

volume_place volume_of_disk(const snapshot& records, std::string_view project, const config_map& disk) {
  return volume_of_disk(home_of(records, project, feature::volumes), disk);
}

void set_volume_of_disk(config_map& disk, const volume_place& to) {
  disk["pool"] = to.pool;
  disk["source"] = to.name + disk_source_of(disk).path;
}

bool is_disk_of(const snapshot& records, std::string_view project, const config_map& device,
                const volume_place& where) {
  return is_custom_disk(device) && get(device, "pool") == where.pool && disk_source_of(device).volume == where.name &&
         home_of(records, project, feature::volumes) == where.project;
}

volume_place place_of(const volume_record& record) {
  return record.read([](auto v) { return volume_place{text(v.getProject()), text(v.getPool()), text(v.getName())}; });
}

std::vector<std::string> users_of_volume(const snapshot& from, const volume_place& where) {
  std::vector<std::string> out;
  if (auto record = find_volume(from, where); record && !check_not_server_volume(*record)) out.emplace_back("/1.0");
  auto add = [&](std::string_view collection, std::string_view key, const device_map& devices) {
    auto project = key.substr(0, key.find('/'));
    for (const auto& [name, device] : devices)
      if (is_disk_of(from, project, device, where))
        out.push_back(url_of_in(collection, project, key.substr(project.size() + 1)));
    return true;
  };
  record_key volume{table::custom_volumes, where.key()};
  expander expand{from};
  scan_possible_users(from, table::instances, volume, [&](std::string_view key, std::string_view bytes) {
    return spec_record::from_bytes(bytes).read([&](auto spec) { return add("instances", key, expand(spec).devices); });
  });
  scan_possible_users(from, table::profiles, volume, [&](std::string_view key, std::string_view bytes) {
    return message<schema::ProfileSpec>::from_bytes(bytes).read(
        [&](auto profile) { return add("profiles", key, to_map(profile.getDevices())); });
  });
  return out;
}

std::optional<record_key> record_of_volume(const snapshot& records, std::string_view pool, std::string_view volume) {
  std::string name{volume.substr(volume.find('/') + 1)};
  auto line = name.find('_');
  bool is_custom = volume.starts_with("custom/") || volume.starts_with("disks/");
  auto out = is_custom ? record_key{table::custom_volumes,
                                    volume_place{name.substr(0, line), std::string{pool}, name.substr(line + 1)}.key()}
                       : record_key{table::instances, id_of_key(records, name)};
  return !out.second.empty() && records.get(out.first, out.second) ? std::optional{out} : std::nullopt;
}

} // namespace troupe
