#pragma once

#include "actors/records/records.hpp"
#include "messages/network_zone.capnp.h"

namespace troupe {

// The contents of the network zones. In a cluster they come only from replicated records, so all members agree.

/// The prefix of the keys in table::counters that hold "SERIAL HASH" for each zone.
inline constexpr std::string_view zone_serial_prefix = "zone/";

struct zone_contents {
  std::string text; // for troupe-dns
  batch serials;    // `text` is valid only if this has no writes; else it must be committed first
};
zone_contents read_zone_contents(const snapshot& records);

/// The lines of a custom record. An error names the entry.
outcome<std::string> custom_record_lines(std::string_view zone, schema::NetworkZoneRecord::Reader record);

/// The lower-case names of the zones in the network's config under one key, or under all three.
std::vector<std::string> zones_of_network(const config_map& config, std::string_view key = {});

/// The names of the zone's peers to which the server sends nothing on behalf of a project with this config.
std::vector<std::string> peers_without_notify(const config_map& project, const config_map& zone);

} // namespace troupe
