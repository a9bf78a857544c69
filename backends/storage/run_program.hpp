#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <chrono>
#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe {

struct program_options {
  /// Becomes the program's standard input, so that a lock on it lasts until the program ends, even if we die first.
  int kept_open = -1;
  std::chrono::seconds deadline{300};
  bool with_errors = false; // its error output follows the other
};

/// Runs a storage tool to its end and returns all of its standard output. `arguments[0]` is a path, or is looked up in
/// the system's own directories, never in PATH. `backend_failed` carries its last lines of error output. After the
/// deadline it is killed, and the result is `timed_out`.
outcome<std::string> run_program(std::vector<std::string> arguments, const program_options& options = {});
bool is_installed(const std::string& program);

/// Starts one whose output is for the caller, who reaps it. Its error output goes into the file `complaints`.
outcome<pid_t> start_program(std::vector<std::string> arguments, int output, int complaints, int kept_open = -1);
/// Kills and reaps a child. One that hangs in the kernel is reaped on another thread when it ends.
void abandon_program(pid_t child);
/// The last lines of such a file, joined into one.
std::string last_complaint(const unique_fd& complaints);

} // namespace troupe
