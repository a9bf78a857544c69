#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> apply_commands() noexcept;

outcome<void> run_apply(const invocation& call);
outcome<void> run_apply_diff(const invocation& call);
outcome<void> run_apply_export(const invocation& call);
outcome<void> run_revert(const invocation& call);

} // namespace troupe
