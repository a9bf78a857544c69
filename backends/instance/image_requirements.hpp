#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"

namespace troupe {

// An image states what it needs in its `requirements.*` properties, which an instance keeps as `image.requirements.*`.
// Most of them concern security settings. An image must not change those by itself, so a start that does not meet a
// requirement is refused with the key to set, as in LXD. Unknown requirements are ignored. `cdrom_agent` and
// `cdrom_cloud_init` are always met, because every VM has these drives.

/// `config`: expanded. `cgroup_v1`: the host has the hierarchy that old versions of systemd need.
outcome<void> check_container_requirements(const config_map& config, bool cgroup_v1);
bool host_has_cgroup_v1();

/// `secure_boot`: the VM is about to boot with Secure Boot.
outcome<void> check_vm_requirements(const config_map& config, bool secure_boot);

} // namespace troupe
