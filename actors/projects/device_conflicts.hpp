#pragma once

#include "actors/records/records.hpp"

#include <set>

namespace troupe {

/// Whether the devices of an instance can be there together, its profiles' included, and whether no other instance has
/// what they want for themselves: a path or a card's name twice; a fixed address that its network cannot give or
/// another card has; a MAC address that was given to two cards of one network.
///
/// `before`: the same instance as it is now, if it is there already. What it has it keeps, so that the record of an
/// older daemon can be changed. Among the others it is known by "volatile.uuid" in its config. A copy that comes with
/// its cards' MAC addresses stands by for its original: what both have is refused when both want to run
/// (network_hosts.hpp).
///
/// `carried_over`: the settings come from a copy, migration, backup or snapshot. Conflicts with other instances and
/// networks are then refused only at the start, so that the data arrives and the settings can be corrected.
outcome<void> check_together(const snapshot& records, const expansion& effective, const expansion* before,
                             bool carried_over = false);

/// `check_together` compares with the stored instances. This compares those that one change of a profile reaches.
class address_claims {
public:
  /// in_use: an earlier call has added one of the static addresses that `before` did not have.
  outcome<void> add(const snapshot& records, const expansion& effective, const expansion& before);

private:
  std::set<std::string> claimed_;
};

/// For the start of instance `id` (PROJECT/NAME): in_use if a running instance on this host has one of its configured
/// MAC addresses, or one of its static addresses on an unmanaged bridge. A managed network checks its own addresses.
/// It includes `check_macs_at_start`.
outcome<void> check_beside_running(const snapshot& records, std::string_view id, const expansion& effective);

/// For the commit: of two who take the same address at the same moment one is refused.
void take_addresses(batch& commit, const snapshot& judged_on, const expansion& effective);

} // namespace troupe
