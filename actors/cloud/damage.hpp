#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/cloud/cloud_records.hpp"

namespace troupe::cloud {

// What is broken in a cloud, and the command that repairs it.

/// It was removed, or shut out by a recovery of the cluster. With `or_offline`, an offline member counts too.
bool is_lost(const snapshot& records, const assignment& member, bool or_offline);
/// Whether the monitors and database servers that are not lost are too few for a quorum.
bool lacks_control_quorum(const snapshot& records, bool or_offline);
/// Its address in the cluster is no longer that of its services.
bool has_moved(const snapshot& records, const assignment& member);
/// Whether the action "recover" has work that needs no decision of an operator.
bool needs_recovery(const snapshot& records);

/// One sentence for each damage, in the order in which to repair them. Each names its command in double quotes.
names damage_in(const snapshot& records);
/// Those, and the members in maintenance, which can be in the way too.
names obstacles_in(const snapshot& records);
/// Such a sentence if Ceph takes no more writes; else empty.
std::string full_ceph_advice(const ceph_health& health);
/// Appends the damage and the obstacles to the error of a command.
error with_advice(const snapshot& records, error why);

} // namespace troupe::cloud
