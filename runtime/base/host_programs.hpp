#pragma once

#include "messages/error.hpp"

#include <span>
#include <string>
#include <vector>

namespace troupe {

/// A program of the host that Troupe runs.
struct host_program {
  std::string_view name;
  std::string_view needed_for;
  std::string_view debian, fedora, arch; // its packages
  std::string_view version_option = {};  // empty: its version does not matter
  std::string_view oldest = {};          // the oldest version that works
  std::string_view places = {};          // paths that come before the system's directories, separated by spaces
};
std::span<const host_program> host_programs();
/// Null if the table does not have it.
const host_program* find_host_program(std::string_view name);

/// Its absolute path; empty if it is not installed. PATH is never used. An absolute `name` is returned as it is.
std::string find_program(std::string_view name);
/// As `find_program`, with an error that says how to install it.
outcome<std::string> require_program(std::string_view name);
/// The command that installs it on this host's distribution.
std::string install_command(const host_program& program);

/// The first word of that output that is a version with a dot: "2.03.16" of "LVM version: 2.03.16(2)". Or empty.
std::string version_in(std::string_view output);
/// Compares by numbers. An unknown (empty) version is not older than any.
bool is_older(std::string_view version, std::string_view than);

} // namespace troupe
