#pragma once

#include "actors/messaging/services.hpp"

#include <set>

namespace troupe {

/// The keys of the ports that this daemon has attached. It outlives the actor, which cannot tell from the records
/// whether an instance is just starting.
using attached_ports = std::set<std::string>;

/// The top-level actor for all OVN networks. It answers `attach_nic`, `detach_nic` and `forget_host`, and the steps
/// "ovn.reach" and "ovn.sync". While OVN is not in use, it has no connection and no thread.
caf::behavior ovn(caf::event_based_actor* self, services& with, attached_ports& attached);

/// Whether the actor must get `records_changed` for this table while OVN is in use.
bool concerns_ovn(table where);

} // namespace troupe
