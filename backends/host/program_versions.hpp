#pragma once

#include "runtime/base/host_programs.hpp"

namespace troupe {

/// The version of a program; empty if it is not installed or does not say. The program is run once
/// after each upgrade. Thread-safe.
std::string version_of_program(std::string_view name);
/// The same for all that a command prints which only describes its program.
std::string description_by(std::vector<std::string> command);

} // namespace troupe
