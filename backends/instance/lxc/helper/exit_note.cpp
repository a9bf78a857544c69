#include "backends/instance/lxc/helper/exit_note.hpp"

#include "backends/instance/lxc/cgroup_counters.hpp"
#include "backends/instance/lxc/helper/former_network.hpp"
#include "backends/instance/lxc/places.hpp"
#include "backends/instance/lxc/proc_facts.hpp"

#include <csignal>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

struct noted_container {
  std::string file, key;
  cgroup_tree groups;
};
std::optional<noted_container> noted; // the monitor inherits it

// The kernel reports a reboot as SIGHUP, and the container then goes on.
bool is_reboot(int status) { return WIFSIGNALED(status) && WTERMSIG(status) == SIGHUP; }

void write_exit_note(int status) {
  auto line = std::to_string(status) + ' ' + std::to_string(count_oom_kills(noted->groups, noted->key));
  unique_fd file{::open(noted->file.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  if (file && ::write(file.get(), line.data(), line.size()) < 0)
    ::unlink(noted->file.c_str()); // the cause is unknown then
}

} // namespace

void note_init_exit(const std::string& lxcpath, const std::string& key, const cgroup_tree& groups) {
  noted = noted_container{exit_note_of(lxcpath, key), key, groups};
  ::unlink(noted->file.c_str());
}

/// Stands before the C library's own.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" __attribute__((visibility("default"), used)) pid_t waitpid(pid_t pid, int* status, int options) {
  bool is_init = noted && pid > 0 && status != nullptr && ::getpid() != 1 && read_status(pid, "NSpid").ends_with("\t1");
  auto ended = ::wait4(pid, status, options, nullptr);
  if (is_init && ended == pid) is_reboot(*status) ? shut_down_former_network() : write_exit_note(*status);
  return ended;
}

} // namespace troupe::lxc
