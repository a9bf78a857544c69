#pragma once

#include "actors/records/records.hpp"

// A peer names its target, but its consent is to the project that had this name. It ends with that project.
namespace troupe {

/// In table::counters. Erase it when the peer with that key is created or deleted.
std::string ended_peer_key(std::string_view peer_key);
bool has_peer_ended(const snapshot& records, std::string_view peer_key);
/// For the commit that deletes or renames the project.
void end_peers_to(batch& into, const snapshot& records, std::string_view project);

} // namespace troupe
