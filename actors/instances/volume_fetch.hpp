#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/shared_pools.hpp"

namespace troupe {

// An instance can be given any custom volume of a shared pool that no other instance has. If another member has that
// volume, it moves here before the request is planned.

/// Those that the request would need from other members. None for a dry run.
volumes_by_key volumes_to_fetch(const snapshot& records, const envelope<schema::CreateInstance>& request);
volumes_by_key volumes_to_fetch(const snapshot& records, const envelope<schema::UpdateInstance>& request,
                                const std::string& instance);
/// For a fiber: moves them here, one after the other.
outcome<void> fetch_volumes(services& with, const principal& caller, const volumes_by_key& volumes);

} // namespace troupe
