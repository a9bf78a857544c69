#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace troupe {

/// One entry of an event's or a plan's `changes`: "limits.memory: 1GiB -> 2GiB", "devices.eth1: (unset) -> {...}".
std::string change_line(const nlohmann::json& change);

/// The same, but text of several lines and lists of rules become a heading and the lines that differ.
std::vector<std::string> change_lines(const nlohmann::json& change);

} // namespace troupe
