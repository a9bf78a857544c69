#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// The UEFI variables of a VM, for REST and the bus. Both calls block. `id`: PROJECT/NAME.

using uefi_view = message<schema::UefiVariables>;

outcome<uefi_view> view_uefi(const services& with, const std::string& id, const located_root& root);
/// Replaces all. `etag`: of the view that the caller has read; empty: any.
outcome<void> replace_uefi(const services& with, const std::string& id, const located_root& root,
                           const uefi_view& wanted, const std::string& etag);

inline constexpr const char* uefi_updated = "instance-uefi-vars-updated";

} // namespace troupe
