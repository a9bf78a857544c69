#pragma once

#include "tests/sim/client.hpp"

namespace troupe::sim {

/// The project of the user with this ID. Both it and the administrator work there.
inline constexpr uint32_t tenant_uid = 1;
inline const std::string tenant_project = "user-1";

void create_tenant_project();
void set_tenant_access(bool is_granted);

// Random requests, with few names so that they meet.
rest_call apply_or_revert(const host& at);
rest_call change_by_hand(const host& at);

/// The lifecycle events of that project after this number.
std::vector<message<schema::Event>> tenant_events(const host& at, uint64_t after);

} // namespace troupe::sim
