#pragma once

#include "cli/list/list.hpp"

namespace troupe {

/// Of `list`; the letters are the stock client's.
std::span<const column> instance_columns();

/// Whether any of the letters shows what has to be measured, or what only the whole instance has.
bool wants_state(std::string_view letters);

/// For output that people read: makes the status "Stopped (Crashed, exit 1)", if the server reports such a condition.
void add_summary_to_status(nlohmann::json& instance);
/// "RUNNING", "CONTAINER (EPHEMERAL)".
std::string upper_status(const nlohmann::json& instance);
std::string kind_of(const nlohmann::json& instance);
/// Lines "10.0.0.5 (eth0)" of a family, "inet" or "inet6".
std::string addresses_of(const nlohmann::json& instance, std::string_view family);

} // namespace troupe
