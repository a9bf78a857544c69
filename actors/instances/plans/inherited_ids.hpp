#pragma once

#include "actors/records/instance_records.hpp"
#include "backends/storage/ids/disk_ids.hpp"

#include <sstream>

namespace troupe {

// LXD maps all IDs of a container to one range. Troupe maps those above 65535 elsewhere, to leave IDs for isolated
// containers. A container that comes from LXD keeps its one range, and so the owners of its files on the host.

/// Whether a container with that expanded config can go on with such a range. `all`: this server's.
inline bool keeps_whole_range(id_range all, id_range was, const config_map& config) {
  return was.host == all.host && was.size > 65536 && was.size <= all.size &&
         !is_true(get(config, "security.idmap.isolated"));
}

inline id_range ids_in_record(const spec_record& record) {
  return record.read([](auto s) { return id_range{s.getIdmapBase(), s.getIdmapSize()}; });
}

/// The range of a container as another server shows it, without the exceptions of raw.idmap.
inline id_range shown_id_range(const config_map& config) {
  std::istringstream extents{parse_idmap_json(get(config, "volatile.idmap.next")).value_or(id_maps{}).uids};
  std::map<uint32_t, std::pair<uint32_t, uint32_t>> ranges; // by their bases: how many IDs they have, and their end
  for (uint32_t inside = 0, host = 0, size = 0; extents >> inside >> host >> size;) {
    auto& [ids, end] = ranges[host - inside];
    ids += size;
    end = std::max(end, inside + size);
  }
  auto largest = std::ranges::max_element(ranges, {}, [](const auto& one) { return one.second; });
  return largest == ranges.end() ? id_range{} : id_range{largest->first, largest->second.second};
}

} // namespace troupe
