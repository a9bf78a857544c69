#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> warning_commands() noexcept;

} // namespace troupe
