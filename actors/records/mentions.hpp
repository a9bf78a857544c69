#pragma once

#include "actors/records/records.hpp"

namespace troupe {

// What a record mentions, so that the index finds it without a scan of its table. A mention depends on that one record
// alone. It therefore leaves out the project of a named resource, which the project's features decide, and the settings
// that an instance takes from profiles. Lookups return candidates, and the caller applies the exact condition to them.

struct mention {
  std::string_view kind;
  std::string value;
};

/// Of the record with this key, and of those with the same name in other projects.
mention mention_of(const record_key& named);
/// Whether the records of `where` have a mention for each record of `named` that they refer to.
bool has_mentions_of(table where, table named);

/// An IP or MAC address of a NIC in any spelling, the name of its host interface, or an instance's UUID.
mention identifier_mention(std::string_view value);
/// A NIC with a static IP address on a network or host interface of that name.
mention static_address_mention(std::string_view network);
/// A device with that name that is no root disk.
mention other_device_mention(std::string_view name);
mention instance_id_mention(uint64_t id);
/// A project that does not set `features.profiles`.
mention inherited_profiles_mention();

/// The tables that `mentions_in` reads. The status of an instance has mentions only while the instance runs.
std::vector<table> mentioning_tables();
/// May contain duplicates. Throws for a damaged record.
std::vector<mention> mentions_in(table where, std::string_view key, std::string_view bytes);

} // namespace troupe
