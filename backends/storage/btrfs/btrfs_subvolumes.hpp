#pragma once

#include "messages/error.hpp"

#include <string>

namespace troupe {

bool is_on_btrfs(int file) noexcept;
/// Whether the open directory is the root of a btrfs subvolume.
bool is_subvolume(int directory) noexcept;
bool is_read_only(int subvolume) noexcept;
bool set_read_only(int subvolume, bool wanted) noexcept;

outcome<void> make_subvolume(const std::string& path);
outcome<void> make_subvolume(int parent, const char* name);
/// A writable snapshot in one step: `target` is complete or is not there. `already_exists` if something is.
/// Nested subvolumes come along too, step by step then: give a place nobody looks at.
outcome<void> make_snapshot(int source, const std::string& target);
/// The same without nested subvolumes, in one transaction that is on the disk when this returns.
outcome<void> make_flat_snapshot(int source, const std::string& target, bool read_only);
/// Of the subvolume at `path`; never that of another one. Empty if there is none.
std::string subvolume_uuid(const std::string& path);
/// Whether the two open subvolumes provably continue one history, so that one can be the parent of the other's stream.
/// `btrfs send` takes inodes with equal numbers and generations for the same file, which is wrong for all others. The
/// proof needs every subvolume between each of them and their common ancestor, but not that ancestor itself.
bool have_one_history(int one, int other);
/// Also true if the subvolumes cannot be listed.
bool has_nested_subvolumes(int subvolume) noexcept;

/// Deletes the subvolume `name` (open as `subvolume`) and all that are nested in it, by id, so that no path of the
/// guest is looked up. False if one of them cannot go that way (it is in a read-only one).
bool delete_subvolume(int parent, const char* name, int subvolume) noexcept;

} // namespace troupe
