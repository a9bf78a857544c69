#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace troupe {

/// What a backup is of: an instance, or a custom volume that is a file system or a disk.
enum class backup_kind : uint8_t { container, machine, volume, disk };

/// Where LXD 5's layout has it, below `backup/`: a tree, one for each snapshot in a folder of their own, and of what
/// has a disk the file TREE.img beside each.
struct backup_layout {
  backup_kind kind;
  std::string_view word; // by which the helpers are told
  std::string_view tree, snapshots;
  bool has_disk;
  bool is_instance; // its tree holds metadata.yaml, templates and rootfs; a volume's is all the guest's own
};

const backup_layout& layout_of(backup_kind kind) noexcept;
const backup_layout* find_layout(std::string_view word) noexcept;

/// What a backup calls the tree of what it is of, or of one of its snapshots: "container",
/// "virtual-machine-snapshots/one".
std::string backup_tree(backup_kind kind, std::string_view snapshot = {});

/// As the tree of a file system volume: the archive is a plain tarball of its files.
inline constexpr const char* whole_archive = ".";

} // namespace troupe
