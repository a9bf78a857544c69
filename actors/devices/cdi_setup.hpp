#pragma once

#include "actors/devices/host_device.hpp"
#include "backends/host/cdi.hpp"

namespace troupe {

// What a container gets for a CDI device besides its nodes. For other GPUs these functions do nothing.

inline bool is_cdi_device(const config_map& gpu) { return get(gpu, "type") == "gpu" && is_cdi_name(get(gpu, "id")); }
outcome<cdi_edits> cdi_edits_of(const device_ref& it);

/// Also adds the environment of init.
outcome<void> add_cdi_mounts(const host_device& it, boot_plan& plan);
// The mounts that another CDI device of the container has too are left alone.
outcome<void> plug_cdi_mounts(const host_device& it);
outcome<void> unplug_cdi_mounts(const host_device& it);
/// Creates the links to the libraries in the running container, and runs its ldconfig.
outcome<void> link_cdi_libraries(const host_device& it);

} // namespace troupe
