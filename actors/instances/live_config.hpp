#pragma once

#include "actors/records/records.hpp"

namespace troupe {

inline constexpr const char* guest_api_key = "security.devlxd";
/// In the config of a running container: the guest API was mounted after its start.
inline constexpr const char* late_guest_api_key = "volatile.devlxd.hotplugged";

bool has_guest_api(const config_map& config);

/// The part of an expanded config that can change while the instance runs: its devices and limits, the names and
/// allocated addresses of its NICs, and whether its guest API is off. The status stores this part.
expansion live_part(const expansion& effective);

} // namespace troupe
