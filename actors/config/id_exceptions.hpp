#pragma once

#include "backends/instance/id_maps.hpp"
#include "messages/config_map.hpp"
#include "messages/instance.capnp.h"

namespace troupe {

/// Validates "raw.idmap" of an expanded config against the container's range of host ids. The kernel refuses a map that
/// has one host id twice, so such a container could not start.
inline outcome<void> check_raw_idmap(schema::InstanceType type, const id_range& ids, const config_map& effective) {
  auto exceptions = get(effective, "raw.idmap");
  if (type != schema::InstanceType::CONTAINER || exceptions.empty() || maps_of(ids, exceptions)) return {};
  return fail(fault::invalid, "\"raw.idmap\" maps a host id that is in the container's own range " +
                                  std::to_string(ids.host) + "-" + std::to_string(uint64_t{ids.host} + ids.size - 1));
}

} // namespace troupe
