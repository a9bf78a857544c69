#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/ovn_records.hpp"

namespace troupe {

/// Makes a change of these OVN networks fail before its commit if OVN is away, and end only when OVN has it. Does
/// nothing without networks.
void add_ovn_steps(saga& plan, const std::vector<network_id>& networks);
/// Only the second half, for a change that must be possible while OVN is away.
saga_step ovn_sync_step(const std::vector<network_id>& networks);

/// The OVN networks whose rows may depend on a record of this table.
std::vector<network_id> ovn_dependents(const snapshot& records, const record_key& changed);

} // namespace troupe
