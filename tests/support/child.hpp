#pragma once

#include <csignal>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace troupe::test {

/// A process that does some work and is killed with its owner.
struct child {
  pid_t pid = -1;

  template <class Work>
  explicit child(Work&& work) : pid{::fork()} {
    if (pid != 0) return;
    work();
    ::_exit(0);
  }
  ~child() {
    if (pid > 0) ::kill(pid, SIGKILL), wait();
  }
  int wait() {
    int status = 0;
    ::waitpid(std::exchange(pid, -1), &status, 0);
    return status;
  }
};

inline bool killed(int status) { return WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL; }

} // namespace troupe::test
