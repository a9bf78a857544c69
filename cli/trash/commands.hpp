#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> trash_commands() noexcept;

} // namespace troupe
