#pragma once

#include "runtime/base/io.hpp"

#include <algorithm>

namespace troupe {

/// Whether the process is in a PID namespace below the caller's, as those of containers are. A search of /proc by name
/// or command line must skip these, because a guest chooses both.
inline bool is_in_child_pid_namespace(pid_t pid) {
  auto depth = [](const std::string& process) {
    auto status = read_whole_file("/proc/" + process + "/status").value_or("");
    auto line = std::string_view{status}.substr(std::min(status.find("\nNSpid:"), status.size()));
    return std::ranges::count(line.substr(0, line.find('\n', 1)), '\t');
  };
  return depth(std::to_string(pid)) > depth("self");
}

} // namespace troupe
