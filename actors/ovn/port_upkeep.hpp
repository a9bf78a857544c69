#pragma once

#include "actors/records/ovn_records.hpp"

#include <set>

namespace troupe {

/// Makes the port records of stopped NICs match their instances: each NIC has one, and no other exists. Also releases
/// the ports of instances that a member has lost. `instances`: their keys; an empty key stands for all, and for the
/// other records of the table.
batch plan_port_upkeep(const snapshot& records, const std::set<std::string>& instances);

} // namespace troupe
