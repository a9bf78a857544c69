#pragma once

#include <string>
#include <string_view>

#include "cli/base/command.hpp"

namespace troupe {

/// What the user can do about the error `message` of `command` ("launch", "image list"); empty if nothing is known.
/// Servers word their errors for all clients, so they name no command or option of this one.
std::string hint_for_error(std::string_view command, const std::string& message);

/// The same for a command line that makes no sense, where `command` is the path as far as it was understood, and
/// `unknown` the word that did not name a command, if any. It helps those who type the commands of `lxc`.
std::string hint_for_misuse(const std::string& command, const std::string& unknown);

/// After the error that an instance was not found: the similar names that its server has.
std::string hint_for_name(const invocation& call, const std::string& message);

} // namespace troupe
