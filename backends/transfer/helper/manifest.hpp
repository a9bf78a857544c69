#pragma once

#include "messages/error.hpp"

namespace troupe::transfer {

// The manifest of a tree follows the tree's run of rsync. It carries the trusted.* attributes, which rsync could only
// read and write with CAP_SYS_ADMIN, and a digest of the name, type, mode, owner, size and link target of every entry.
// All functions work on the working directory, and expect the confinement of confine.hpp.

/// What else the manifest carries. Both sides must agree.
struct manifest_extras {
  bool acls = false;  // rsync leaves those that a new directory or FIFO has inherited
  bool ntacl = false; // Samba's security.NTACL, whose writing needs CAP_SYS_ADMIN too
};

/// Sends the manifest, and waits until the receiver has closed its side. `changing`: a running guest writes to the
/// tree, so the manifest has no digest and its paths may be missing at the receiver.
outcome<void> send_manifest(int wire, bool changing, manifest_extras extras);

/// Replaces the tree's attributes by those of the manifest. Fails if the tree differs from the sender's.
outcome<void> apply_manifest(int wire, manifest_extras extras);

/// Among the attributes that a manifest can carry.
outcome<size_t> count_attributes(bool (*counts)(std::string_view name));

/// Leaves one name of each file that has several. rsync creates the hard links that the sender has, but never splits
/// those that the receiver has in excess.
outcome<void> remove_extra_links();

} // namespace troupe::transfer
