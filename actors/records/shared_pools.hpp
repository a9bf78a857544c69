#pragma once

#include "actors/records/location.hpp"

namespace troupe {

// All members reach the volumes of a shared pool, but one at a time has each. A volume changes its member without a
// copy: a commit names the new one, which then takes the volume from the old one.

/// Whether `to` can take volumes of that pool from `from`. A member of an older release would expect a copy.
bool can_take_volumes(const snapshot& records, member_id from, member_id to, const std::string& pool);

/// The instances that have the custom volume as a disk. Looks at all instances.
std::vector<spec_record> instances_with_volume(const snapshot& records, const volume_place& where);

/// fault::in_use: the volume is on a shared pool, and an instance of another member that has it is not stopped.
outcome<void> check_no_user_elsewhere(const snapshot& records, const volume_place& where);

/// Whether the device has a custom volume of a shared pool that no instance can write. Any member can attach that.
bool is_read_on_all_members(const snapshot& records, std::string_view project, const config_map& device);
/// Whether the volume of a shared pool must be on the member of its instances.
bool is_tied_to_users(const snapshot& records, const volume_place& where);
/// fault::in_use: a device that is not in `before` writes a volume which an instance of another member reads.
outcome<void> check_new_writers(const snapshot& records, std::string_view project, const device_map& before,
                                const device_map& devices);

using volumes_by_key = std::map<std::string, volume_record>;
/// The custom volumes among these devices that can follow their instance to another member: they are on shared pools
/// that are not concurrent, and no other instance has them. `instance`: its name in `project`; empty for one that does
/// not exist yet.
volumes_by_key following_volumes(const snapshot& records, std::string_view project, std::string_view instance,
                                 const device_map& devices);
volumes_by_key following_volumes(const snapshot& records, schema::InstanceSpec::Reader instance);
/// The key of the custom volume that a disk device of that project names.
std::string volume_key_of(const snapshot& records, std::string_view project, const config_map& device);

inline member_id member_of(const volume_record& record) {
  return member_at(location_in(table::custom_volumes, record.bytes()));
}

} // namespace troupe
