#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/shared_pools.hpp"

namespace troupe {

// A custom volume of a shared pool changes its member: alone, or with its instance.

/// For the member that has the volume, before the other one commits. `volume`: as steps name it.
saga_step release_step(const std::string& pool, const std::string& volume);
saga_step release_step(const volume_record& record);
/// For a failover from a concurrent pool, where the lost member's session would keep its files and directories locked.
saga_step evict_step(const snapshot& records, member_id lost, const std::string& pool);
/// For the new member: the steps, and the part of the commit, that make the volume its own.
void add_volume_taking(saga& plan, const snapshot& records, const volume_record& record);
/// Only the last step, and its note in the commit.
void take_after_commit(saga& plan, const snapshot& records, const volume_record& record);
/// The volume and its snapshots, as steps name them. A snapshot may be committed until the volume has its new member.
std::vector<std::string> volume_with_snapshots(const snapshot& records, const volume_record& record);
/// fault::in_use: the volume has backups, which a member of an older release would not find after a move.
outcome<void> check_no_backups(const snapshot& records, const volume_record& record);

} // namespace troupe
