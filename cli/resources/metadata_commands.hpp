#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// `config metadata` and `config template`: what an instance's image had besides its files.
std::span<const command> metadata_commands() noexcept;

} // namespace troupe
