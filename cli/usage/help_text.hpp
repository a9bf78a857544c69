#pragma once

#include "cli/usage/command_tree.hpp"

namespace troupe {

/// The help of a place: all commands, a group's, or how one command is used.
std::string help_text(const tree_place& at);

/// "troupe image build [OPTIONS] RECIPE".
std::string usage_line(const command& row);

} // namespace troupe
