#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/records.hpp"

namespace troupe {

// What the transfers of instances and of custom volumes between servers have in common.

/// What a sender says of a snapshot. Foreign: nothing of it has been checked.
struct offered_snapshot {
  std::string name;
  config_map config;
  device_map devices;
  std::vector<std::string> profiles;
  bool ephemeral = false, stateful = false;
  int architecture = 0;                                     // as LXD numbers them
  int64_t created_at = 0, last_used_at = 0, expires_at = 0; // ns; whole seconds, except a Troupe server's created_at
};
/// Whether a snapshot here is the offered one. LXD and older releases send whole seconds, and what came from them is
/// stored so; only the second is compared then.
bool is_same_snapshot(std::string_view name, int64_t created_at, const offered_snapshot& offer);
/// fault::invalid, too_large: the names are not valid and distinct, or there are too many.
outcome<void> check_offered_names(const std::vector<offered_snapshot>& offers);

/// The volume of the `number`th snapshot that a step receives, as steps name volumes; what is in `prefix` is of this
/// step, so that undoing it finds them all.
std::string received_volume(const saga_step& step, size_t number);
std::string received_prefix(const saga_step& step);

/// Where table::counters has the id of the operation that sends the instance or volume with that key to another member.
std::string departure_mark(std::string_view key);
/// Refuses the departure of another member than `owner`. One that was cut off may go on with it after a failover.
outcome<void> check_departs_from(uint32_t owner, const std::string& departure);

} // namespace troupe
