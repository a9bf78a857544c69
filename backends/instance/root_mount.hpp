#pragma once

#include <memory>
#include <optional>
#include <string>

namespace troupe {

/// A volume as its storage driver lends it, and how an instance's root is assembled of it. The directory of an
/// instance's volume holds `rootfs/`, `metadata.yaml` and `templates/`, or a disk and what belongs to its machine.
/// Ids on disk are the guest's own (unshifted); whoever mounts it shifts them by an idmapped mount.
struct root_mount {
  std::string path;  // the volume directory itself; for an overlay: where the merged view may be mounted
  std::string lower; // overlay only: the image's volume directory (read-only); empty: `path` is the whole truth
  std::string upper; // overlay only: what the instance wrote
  std::string work;  // overlay only: overlayfs work directory, same file system as upper
  bool shifted_on_disk = false; // ids were rewritten on disk because the kernel cannot map this mount
  std::string folder = {};      // the volume's own directory, which holds the layers of an overlay
  std::string disk = {};        // of a machine's volume, or one that is a disk: the file or block device
  /// The volume stays where it is until the last copy of this has gone. Empty: it always does.
  std::shared_ptr<const void> loan = {};
  std::string files_part = {}, disk_part = {}; // of a managed pool: its handles for them (managed/part_store.hpp)
  /// How IDs are stored in a snapshot that arrived unchangeable, so that it could not record that itself.
  std::optional<std::string> idmap = {};

  /// What is written to the volume goes there.
  const std::string& written() const { return lower.empty() ? path : upper; }
};

} // namespace troupe
