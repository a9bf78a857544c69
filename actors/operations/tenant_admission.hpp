#pragma once

#include "actors/messaging/services.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/project_shares.hpp"

// What each operation of a tenant has to pass, whichever planner it comes from.
namespace troupe {

/// To role::operations: cancels the operations for which this user no longer has the permission.
struct permissions_narrowed {
  std::string user;
};

/// The claim is for as long as the operation runs. A tenant at its limits can still stop and delete.
outcome<share_claim> admit_operation(const services& with, const header& head, std::string_view kind,
                                     const project_share& of);
outcome<share_claim> admit_saga(const services& with, const saga& plan);
/// Of a `block.mount_options` that a tenant has chosen.
outcome<void> check_mount_options(const project_facts& in, std::string_view options);
/// Whether the commit of such a saga has to fit `shares::records`.
bool counts_records(const principal& who, std::string_view kind);

} // namespace troupe
