#pragma once

#include <string>
#include <string_view>

namespace troupe {

// The names of datasets and snapshots, and the handles that they stand for.

inline bool is_snapshot_name(std::string_view name) { return name.find('@') != name.npos; }
/// "tank" of "tank/lxd/c1@one".
inline std::string zpool_of(std::string_view name) { return std::string{name.substr(0, name.find_first_of("/@"))}; }
/// "tank/lxd/c1" of "tank/lxd/c1@one".
inline std::string dataset_of(std::string_view name) { return std::string{name.substr(0, name.find('@'))}; }
/// "one" of "tank/lxd/c1@one", and "c1" of "tank/lxd/c1".
inline std::string last_component(std::string_view name) {
  return std::string{name.substr(name.find_last_of("/@") + 1)};
}
/// The handle without the suffix of a disk.
inline std::string key_of_handle(std::string_view handle) { return std::string{handle.substr(0, handle.find('.'))}; }

/// Whether ZFS accepts it as one component of a name.
bool is_zfs_component(std::string_view name);
/// Whether it has the form of a handle.
bool is_handle(std::string_view name);

/// The handle of the dataset or snapshot with that full name and label, or an empty string if it has none. The label
/// always decides. Only a part without one is known by its name, which Troupe has then chosen: a part gets its label
/// before it gets a name that a user has chosen.
/// `is_of_disk`: it is the snapshot of a disk. That shares its label with the snapshot of the volume's files.
std::string handle_of_part(std::string_view name, std::string_view label, bool is_of_disk);

} // namespace troupe
