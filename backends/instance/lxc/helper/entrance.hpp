#pragma once

#include "backends/instance/lxc/cgroup_tree.hpp"
#include "backends/instance/lxc/helper/jobs.hpp"

#include <optional>
#include <sys/resource.h>

namespace troupe::lxc {

using entrance = message<schema::Entrance>;

/// Of a container that this job has started: its init has that process id, and its system call policy is that program.
/// An error: only liblxc knows the way.
outcome<entrance> describe_entrance(const job_context& job, schema::StartJob::Reader request, const cgroup_tree& groups,
                                    pid_t leader, const std::string& policy);

// Where a start leaves it. The driver removes the file with the container; one that an older release has started has
// none.
void keep_entrance(const job_context& job, const entrance& what);
void forget_entrance(const job_context& job);
std::optional<entrance> find_entrance(const job_context& job);

/// The resource limits (lxc.prlimit.*) and /proc files (lxc.proc.*) that commands get as init got them.
class process_settings {
public:
  process_settings() = default;
  explicit process_settings(const entrance& way);
  /// `directory`: the process's own in the host's /proc. Makes only system calls; errno is set on failure.
  bool apply_to(const char* directory, pid_t process) const;

private:
  std::vector<std::pair<int, rlimit64>> limits_;
  std::vector<std::pair<std::string, std::string>> proc_files_;
};

} // namespace troupe::lxc
