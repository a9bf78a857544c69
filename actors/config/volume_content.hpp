#pragma once

#include "actors/records/project_homes.hpp"
#include "actors/records/volume_records.hpp"

namespace troupe {

// What a custom volume is: a file system ("filesystem"), which is mounted, or a disk of virtual machines, which can be
// written ("block") or is a CD ("iso").

/// A request's word, by default "filesystem". fault::invalid: there is no such content.
outcome<std::string> content_named(std::string_view word);

/// Fits the size in `config` to a new volume of that content, or to one that had the size `before`: a disk always has
/// one. fault::invalid: it cannot have that size.
outcome<void> settle_size(std::string_view content, std::string_view before, config_map& config);

/// The instances that run and have the volume: (project, name).
std::vector<std::pair<std::string, std::string>> running_users(const snapshot& records, const volume_place& of);

/// Who may not see a custom volume does not reach it by naming it in devices either: it is told of as one that is not
/// there. `before`: what the instance or profile had; that may stay. Asked before all that looks at the volume.
outcome<void> check_seen_volumes(const principal& who, std::string_view project, const device_map& before,
                                 const device_map& after);

/// Whether instances of that type can have the volume that a disk of theirs names, the way it says.
outcome<void> check_volume_of(const snapshot& from, const project_facts& in, schema::InstanceType type,
                              const std::string& name, const config_map& device);

/// Of a block volume without the key `size`, as in LXD.
inline constexpr const char* usual_disk_size = "10GiB";

} // namespace troupe
