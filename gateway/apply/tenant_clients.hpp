#pragma once

#include "actors/records/resource_tables.hpp"

namespace troupe {

/// What exists outside of the project only for its sake, in the order of deletion: the certificates, identities and
/// groups that have no access to anything else, and the bridge of a user's project.
std::vector<record_key> records_of_tenant(const snapshot& records, const std::string& project);

} // namespace troupe
