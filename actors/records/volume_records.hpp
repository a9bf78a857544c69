#pragma once

#include "actors/records/records.hpp"
#include "backends/storage/pool_content.hpp"
#include "messages/disk_source.hpp"
#include "messages/rights.hpp"

#include <map>
#include <string>
#include <vector>

namespace troupe {

// Where the records of custom volumes lie: PROJECT/POOL/NAME in table::custom_volumes. PROJECT is the one whose volumes
// the caller's project uses (feature::volumes).

using volume_record = message<schema::VolumeSpec>;

/// Empty: there is no such pool.
std::string driver_name_of(const snapshot& records, std::string_view pool);
/// Whether instances on all cluster members can mount a volume of the pool at once.
bool is_concurrent_pool(const snapshot& records, std::string_view pool);
/// fault::unsupported: the pool's driver cannot store that.
outcome<void> check_pool_holds(const snapshot& records, std::string_view pool, pool_content wanted);

std::string content_of(const volume_record& record);
/// Whether that content type is a disk for virtual machines, not a file system.
inline bool is_disk(std::string_view content) { return content == "block" || content == "iso"; }

struct volume_place {
  std::string project, pool, name;

  std::string key() const { return project + '/' + pool + '/' + name; }
  std::string volume(std::string_view content) const { // as steps name it
    return (is_disk(content) ? "disks/" : "custom/") + project + '_' + name;
  }
  std::string url() const {
    auto plain = "/1.0/storage-pools/" + pool + "/volumes/custom/" + name;
    return project == "default" ? plain : plain + "?project=" + project;
  }
};

volume_place place_of(const volume_record& record);
/// What permissions are checked on, for a caller in that project.
inline entity volume_entity(const std::string& project, const volume_place& where) {
  return {"storage_volume", project, where.pool + "/custom/" + where.name};
}

/// Where a request for that volume of its project is at home.
volume_place place_of(const snapshot& records, const header& head, const std::string& pool, const std::string& name);

outcome<volume_record> find_volume(const snapshot& records, const volume_place& where);

/// The volume that a value of storage.images_volume or storage.backups_volume names: POOL/NAME in project default.
volume_place server_volume(std::string_view value);
/// fault::in_use: one of those keys names the volume. It holds files of all projects, so nobody may read or change it.
outcome<void> check_not_server_volume(const volume_record& record);

/// Whether the device is a disk that names a custom volume.
bool is_custom_disk(const config_map& device);
/// The volume of such a disk, among the volumes of the project `home`.
volume_place volume_of_disk(const std::string& home, const config_map& disk);
/// The same for a disk of an instance or a profile in that project.
volume_place volume_of_disk(const snapshot& records, std::string_view project, const config_map& disk);
/// Points the disk to another volume, and keeps its path in the volume.
void set_volume_of_disk(config_map& disk, const volume_place& to);
/// Whether a device of an instance or a profile of that project is this volume.
bool is_disk_of(const snapshot& records, std::string_view project, const config_map& device, const volume_place& where);

/// The instances and profiles that have the volume, as `used_by` shows them: once for each disk. The server, as a user,
/// is "/1.0".
std::vector<std::string> users_of_volume(const snapshot& from, const volume_place& where);

/// The instance or custom volume whose volume that is, as steps name it.
std::optional<record_key> record_of_volume(const snapshot& records, std::string_view pool, std::string_view volume);

} // namespace troupe
