#pragma once

#include "persist/store.hpp"

namespace troupe {

/// Gives a stopped instance the addresses back that a backup has for one of its OVN ports. A stopped instance that has
/// got one of them meanwhile gets another. Empty if there is nothing to do, or if an address is in use.
batch plan_restored_port(const snapshot& records, const std::string& key, std::string_view stored);

} // namespace troupe
