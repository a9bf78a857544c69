#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

inline constexpr argument dry_run_option{"--dry-run", argument::kind::flag, "only show the consequences"};
inline constexpr argument trash_option{"--trash", argument::kind::flag, "keep the present data in the trash"};
inline constexpr argument plan_option{"--plan", argument::kind::text, "refuse unless the plan still has this digest"};

/// "delete instance snapshot web/snap0, with its data".
std::string consequence_line(const nlohmann::json& one, const std::string& usual_project);

/// The query for --trash. Fails if the server would ignore one of the three options above, as LXD does.
outcome<std::string> trash_query(const invocation& call, const remote& on);

/// Prints the consequences of a request, and their digest. An impossible plan is an error.
outcome<void> print_dry_run(const remote& on, const std::string& method, const std::string& url,
                            const nlohmann::json& body);

/// Runs a request that destroys data, as the three options above say. `subject`: see `task::begin`.
outcome<void> run_destructive(const invocation& call, const remote& on, const std::string& subject,
                              const std::string& method, const std::string& path, const nlohmann::json& body);

} // namespace troupe
