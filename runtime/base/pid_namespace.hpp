#pragma once

#include "runtime/base/io.hpp"

#include <algorithm>

namespace troupe {

/// False for a process of a container, and for one that has ended. A search of /proc by name or command line must skip
/// these, because a guest chooses both.
inline bool is_in_own_pid_namespace(pid_t pid) {
  auto depth = [](const std::string& process) {
    auto status = read_whole_file("/proc/" + process + "/status").value_or("");
    auto line = std::string_view{status}.substr(std::min(status.find("\nNSpid:"), status.size()));
    return std::ranges::count(line.substr(0, line.find('\n', 1)), '\t');
  };
  return depth(std::to_string(pid)) == depth("self");
}

} // namespace troupe
