#pragma once

#include "cli/http/server.hpp"

namespace troupe {

// The parts `cluster` and `cluster_groups` of a set-up; see preseed.hpp.

/// Whether the set-up is that of a server that joins a cluster.
bool joins_cluster(const nlohmann::json& setup);

/// A joining server gets all from the cluster but the addresses at which it listens. The rest is taken out of its
/// set-up, and `say` hears of it.
void keep_what_joiners_own(nlohmann::json& setup, const std::function<void(const std::string&)>& say);

/// Founds or joins, unless the server is that member already.
outcome<void> apply_cluster(const server& daemon, nlohmann::json wish,
                            const std::function<void(const std::string&)>& say);

/// Makes the groups and adds the named members to them; nobody is taken out of a group.
outcome<void> apply_cluster_groups(const server& daemon, const nlohmann::json& groups,
                                   const std::function<void(const std::string&)>& say);

} // namespace troupe
