#pragma once

#include "actors/records/records.hpp"
#include "messages/error.hpp"

namespace troupe {

/// Containers and virtual machines share most keys and devices; what only one kind has is listed in instance_kinds.cpp.
/// invalid: `effective` has something that its kind does not know; unsupported: it is not built yet.
outcome<void> check_kind(schema::InstanceType type, const expansion& effective);

/// Why running containers are not saved: there are no stateful stops and snapshots of them, and no live migration.
inline constexpr std::string_view no_container_states =
    "CRIU of Debian 12 can restore neither an unprivileged container with a veth NIC nor one with systemd";

/// Why some keys and device options are refused.
inline constexpr std::string_view vm_option = "it is a VM option that is not implemented yet";

/// Which kind has the key, for docs: "containers", "virtual machines"; empty: both.
std::string_view kind_with(std::string_view key);

/// Whether it can go to another server while it runs.
outcome<void> check_live_move(schema::InstanceType type, const expansion& effective);

} // namespace troupe
