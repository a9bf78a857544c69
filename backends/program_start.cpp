#include "backends/program_start.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <spawn.h>

namespace troupe {
namespace {

/// posix_spawn wants C arrays and explicit clean-up.
struct setup {
  setup() {
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSID);
    for (int fd : {0, 1, 2}) posix_spawn_file_actions_addopen(&actions, fd, "/dev/null", O_RDWR, 0);
  }
  setup(const setup&) = delete;
  ~setup() {
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
  }
  posix_spawn_file_actions_t actions;
  posix_spawnattr_t attributes;
};

} // namespace

outcome<pid_t> program_start::start(std::vector<std::string> words, std::vector<std::string> environment) const {
  int above = 3;
  for (auto& each : given_) above = std::max(above, each.theirs + 1);
  setup child;
  std::vector<unique_fd> moved; // none may lie where another one goes
  for (auto& each : given_) {
    moved.emplace_back(fcntl(each.ours, F_DUPFD_CLOEXEC, above));
    if (!moved.back()) return fail_errno(errno, "Cannot start " + words[0]);
    posix_spawn_file_actions_adddup2(&child.actions, moved.back().get(), each.theirs);
  }
  posix_spawn_file_actions_addclosefrom_np(&child.actions, above);
  pid_t pid = -1;
  int problem = posix_spawn(&pid, words[0].c_str(), &child.actions, &child.attributes, c_strings(words).data(),
                            c_strings(environment).data());
  if (problem != 0) return fail(fault::backend_failed, "Cannot start " + words[0] + ": " + std::strerror(problem));
  return pid;
}

} // namespace troupe
