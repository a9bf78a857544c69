#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace troupe {

/// One entry of an event's or a plan's `changes`: "limits.memory: 1GiB -> 2GiB", "devices.eth1: (unset) -> {...}".
std::string change_line(const nlohmann::json& change);

} // namespace troupe
