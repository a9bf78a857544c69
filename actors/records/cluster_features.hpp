#pragma once

#include "actors/records/members.hpp"

namespace troupe {

/// Members of different releases work together, but none is given records that it does not understand.
/// fault::unsupported, with the members that have to be upgraded first. No member becomes older than the oldest one, so
/// what is allowed once stays so.
outcome<void> check_known_to_all(const snapshot& records, const batch& what);

/// True for a server without a cluster.
bool all_members_have_format(const snapshot& records, uint32_t format);

/// Disks that two members have during a live migration, readers and backup files on other members, and the repairs of a
/// cloud.
inline constexpr uint32_t handover_format = 19;
/// Health probes, workers and subscriptions of projects, and the sinks for mail, chat and traces.
inline constexpr uint32_t automation_format = 20;
/// With the provider's rules and shares of a project, isolated bridges, and targets that name an instance.
inline constexpr uint32_t tenancy_format = 21;
/// Application containers and their images, paths in volumes, and the first owner of a volume.
inline constexpr uint32_t application_format = 22;

} // namespace troupe
