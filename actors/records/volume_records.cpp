#include "actors/records/volume_records.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/nic_kind.hpp"

namespace troupe {
namespace {

using volume_users = std::map<std::string, std::vector<std::string>>;

void note_disks(volume_users& out, const snapshot& from, std::string_view pool, std::string_view project,
                const device_map& devices, const std::string& user) {
  for (auto& [name, device] : devices) {
    if (get(device, "type") != "disk" || get(device, "path") == "/" || get(device, "pool") != pool) continue;
    volume_place where{home_of(from, project, feature::volumes), std::string{pool}, std::string{get(device, "source")}};
    out[where.key()].push_back(user);
  }
}

} // namespace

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

bool is_disk_of(const snapshot& records, std::string_view project, const config_map& device,
                const volume_place& where) {
  return is_custom_disk(device) && get(device, "pool") == where.pool && get(device, "source") == where.name &&
         home_of(records, project, feature::volumes) == where.project;
}

volume_place place_of(const volume_record& record) {
  return record.read([](auto v) { return volume_place{text(v.getProject()), text(v.getPool()), text(v.getName())}; });
}

volume_users users_of_volumes(const snapshot& from, std::string_view pool) {
  volume_users out;
  from.scan(table::custom_volumes, "default/" + std::string{pool} + '/',
            [&](std::string_view key, std::string_view bytes) {
              if (!check_not_server_volume(volume_record::from_bytes(bytes)))
                out[std::string{key}].emplace_back("/1.0");
              return true;
            });
  expander expand{from};
  from.scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto project = view(spec.getProject());
      note_disks(out, from, pool, project, expand(spec).devices, url_of_in("instances", project, view(spec.getName())));
    });
    return true;
  });
  from.scan(table::profiles, "", [&](std::string_view key, std::string_view bytes) {
    auto slash = key.find('/');
    auto project = key.substr(0, slash);
    message<schema::ProfileSpec>::from_bytes(bytes).read([&](schema::ProfileSpec::Reader profile) {
      note_disks(out, from, pool, project, to_map(profile.getDevices()),
                 url_of_in("profiles", project, key.substr(slash + 1)));
    });
    return true;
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
