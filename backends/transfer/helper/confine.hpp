#pragma once

#include "backends/helper/confinement.hpp"

namespace troupe::transfer {

/// What a process may do with its tree. The last two are for our own code only, never for rsync: they keep
/// CAP_SYS_ADMIN, which trusted.* attributes need.
enum class tree_use : uint8_t { read, write, read_attributes, write_attributes };

/// Leaves nothing but a tree of a container and what rsync itself needs: in own mount, network, IPC and UTS namespaces
/// the root is a read-only tmpfs with /usr (and /lib...) of the host, read-only as well, and the tree is the working
/// directory. No id of another process, no capability but those to set owners, modes, nodes and file capabilities
/// (to write), or those to read everything. Programs executed behind it keep this.
///
/// `tree`: a directory of a volume, or a mount that has no place yet. Nothing hostile may be read before.
outcome<void> confine(unique_fd tree, tree_use how);

/// For the uses that keep CAP_SYS_ADMIN, with which a process could otherwise leave the sandbox.
outcome<void> allow_manifest_calls_only();

/// Where this program is found in there.
constexpr const char* own_path = "/join";

} // namespace troupe::transfer
