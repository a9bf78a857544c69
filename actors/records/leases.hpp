#pragma once

#include "actors/records/members.hpp"

namespace troupe {

// Leases, by which an instance on shared storage never runs on two members.
//
// A member renews its lease by a commit, and its instances are ended before that many seconds have passed since it
// asked for the last one. The leader revokes a lease that it has seen unchanged for as long. Another member's commit
// takes an instance over only while the lease stands revoked. Nobody compares the clocks of two hosts.

using lease_record = message<schema::Lease>;

std::optional<lease_record> find_lease(const snapshot& records, member_id of);
bool is_revoked(const std::optional<lease_record>& lease);
std::vector<std::string> unfenced_pools_of(const snapshot& records, member_id member);
/// Fails if the lost member may still write to that pool, so that only an operator can allow a failover.
outcome<void> check_is_fenced(const snapshot& records, member_id lost, const std::string& pool);
/// The name of that member's part of a shared pool. Empty: the pool is not shared, or the member does not have it.
std::string holder_of(const snapshot& records, member_id member, const std::string& pool);

/// Keys of table::counters. The holders that may still have the volumes of an instance, or a custom volume, that has
/// changed its member; newest first.
std::string takeover_note(std::string_view key);
/// The value of that note when the instance or volume leaves `member`.
std::string possible_holders(const snapshot& records, member_id member, const std::string& pool, std::string_view key);
/// The volume that is to replace the instance's own, from the commit of a restore, rebuild or refresh until it has.
std::string replacement_note(std::string_view instance);
/// The instances that were stopped because the member's host went down, and so count as running.
std::string shutdown_note(member_id of);

} // namespace troupe
