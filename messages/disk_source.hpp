#pragma once

#include "messages/config_map.hpp"

namespace troupe {

/// The option "source" of a disk with a custom volume: VOLUME or VOLUME/PATH.
struct disk_source {
  std::string volume;
  std::string path; // in the volume, with its leading slash; empty: the whole volume
};

inline disk_source parse_disk_source(std::string_view source) {
  auto volume = source.substr(0, source.find('/'));
  return {std::string{volume}, std::string{source.substr(volume.size())}};
}

inline disk_source disk_source_of(const config_map& disk) { return parse_disk_source(get(disk, "source")); }

} // namespace troupe
