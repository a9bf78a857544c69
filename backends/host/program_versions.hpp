#pragma once

#include "runtime/base/host_programs.hpp"

namespace troupe {

/// The version of a program of `host_programs`; empty if it is not installed or does not say. The program is run once
/// after each upgrade. Thread-safe.
std::string version_of_program(std::string_view name);

} // namespace troupe
