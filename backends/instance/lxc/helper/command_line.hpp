#pragma once

#include "messages/error.hpp"
#include "messages/helper.capnp.h"
#include "messages/unique_fd.hpp"

#include <string>
#include <vector>

namespace troupe::lxc {

enum class stage : int { enter, chdir, exec };

/// Why the command did not start.
struct start_failure {
  stage where;
  int number;
};

/// Between the job and the process that becomes the command. A successful exec closes it; the job's end does, too.
struct start_report {
  unique_fd job, process;
};
outcome<start_report> make_report();

/// A command, and all that its process needs for the last steps, prepared before there is a process. That may share the
/// job's memory: it only makes system calls.
class command_line {
public:
  command_line(schema::ExecJob::Reader request, const start_report& report);

  const std::string& cwd() const { return cwd_; }
  int report() const { return report_; }

  // Inside the container, in the new process.
  /// Closes every descriptor but the standard streams and the report, then resolves the working directory and the
  /// command. Call it as the command's user. Returns the exit status if the command cannot start.
  int become();
  /// Tells the job, with errno as the cause. Returns the exit status.
  int give_up(stage where, int status = 126) const;

private:
  void run();

  int report_;
  std::vector<std::string> words_, variables_, places_; // places: where the program may be
  std::vector<char*> argv_, envp_, shell_;              // shell: for a script that does not name its interpreter
  std::string cwd_;
};

} // namespace troupe::lxc
