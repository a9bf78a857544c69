#pragma once

#include "backends/instance/lxc/helper/root_view.hpp"

namespace troupe::lxc {

/// Writes rendered templates into a container's root file system before it boots. A child process does it, whose root
/// is that file system and which holds none of the job's descriptors.
outcome<void> write_boot_files(const root_view& view, capnp::List<schema::StartJob::BootFile>::Reader files);

} // namespace troupe::lxc
