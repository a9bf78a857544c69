#pragma once

#include "actors/config/instance_nics.hpp"

// Registers the NICs of an instance with their managed networks, which serve their addresses and names.

namespace troupe {

class instance;

/// For a fiber: attaches the NICs one after the other. Returns the addresses that the networks have allocated, as
/// config keys (`allocation_key`).
outcome<config_map> attach_nics(const instance& me, const std::vector<nic_facts>& nics);
/// Nobody waits for this. A later attach reaches the network after it.
void detach_nics(const instance& me, const std::vector<nic_facts>& nics);

/// The NICs that the guest has now, and those that its record gives it.
std::vector<nic_facts> possible_nics(const instance& me);
/// The same with these devices in place of the guest's.
std::vector<nic_facts> possible_nics(const instance& me, const expansion& live);
/// Those of `nics` whose device is not on the same network in `others`.
std::vector<nic_facts> nics_not_in(std::vector<nic_facts> nics, const std::vector<nic_facts>& others);

} // namespace troupe
