#pragma once

#include "messages/config_map.hpp"

namespace troupe {

/// Whether the device asks for the cloud-init drive or the agent drive. LXD and Incus attach these on request, and many
/// profiles request them. Every VM of Troupe has both, so such a device adds nothing.
inline bool is_built_in_drive(const config_map& device) {
  auto source = get(device, "source");
  return get(device, "type") == "disk" && get(device, "pool").empty() &&
         (source == "cloud-init:config" || source == "agent:config");
}

} // namespace troupe
