#pragma once

#include "actors/records/project_shares.hpp"
#include "gateway/rest/routes.hpp"

// What REST and the bus do with a request that is authorized.
namespace troupe {

/// A tenant's download or event stream needs a claim for as long as it lasts.
outcome<share_claim> claim_stream(const services& with, const header& head, const route& row);
/// The header with `is_revoked`, if the request can begin an operation in a project.
std::shared_ptr<const header> with_revocation(const store& db, const std::shared_ptr<const header>& head,
                                              const route& row, const std::string& project,
                                              const std::vector<std::string>& names);

} // namespace troupe
