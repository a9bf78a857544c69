#pragma once

#include "actors/records/member_parts.hpp"

namespace troupe {

/// How the IDs of a container's files are stored. Troupe relies on the marker in the volume, but `lxc copy --refresh`
/// gives this key to LXD, which shifts the copy by it. So whatever replaces the volume also replaces the key.
inline constexpr const char* disk_idmap_key = "volatile.last_state.idmap";

/// An empty `idmap`, or "[]": the files are not shifted.
inline void record_disk_idmap(config_map& config, std::string_view idmap) {
  config.erase(disk_idmap_key);
  if (!idmap.empty() && idmap != "[]") config.emplace(disk_idmap_key, idmap);
}

template <class Spec>
message<Spec> with_recorded_idmap(const message<Spec>& record, std::string_view idmap) {
  auto config = config_in(record);
  record_disk_idmap(config, idmap);
  return with_config(record, config);
}

} // namespace troupe
