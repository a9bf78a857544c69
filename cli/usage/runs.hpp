#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> usage_commands() noexcept; // commands.cpp

outcome<void> run_help(const invocation& call);
outcome<void> run_completion(const invocation& call);
outcome<void> run_complete(const invocation& call);
outcome<void> run_manual(const invocation& call);

} // namespace troupe
