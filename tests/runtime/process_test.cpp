#include "runtime/base/io.hpp"
#include "runtime/base/pid_namespace.hpp"
#include "runtime/process.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/provided.hpp"

#include <csignal>
#include <fcntl.h>
#include <sched.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

using namespace troupe;

namespace {

/// A child that runs `/usr/lib/before/sleep LENGTH`. `namespaces`: flags of clone.
pid_t start_sleep(const std::string& length, int namespaces = 0) {
  int begins[2]; // its end is closed by the exec
  REQUIRE(::pipe2(begins, O_CLOEXEC) == 0);
  auto child = static_cast<pid_t>(::syscall(SYS_clone, namespaces | SIGCHLD, 0, 0, 0, 0));
  if (child == 0) {
    ::execl("/bin/sleep", "/usr/lib/before/sleep", length.c_str(), nullptr);
    ::_exit(1);
  }
  ::close(begins[1]);
  char nothing = 0;
  CHECK(::read(begins[0], &nothing, 1) == 0);
  ::close(begins[0]);
  REQUIRE(child > 0);
  // The kernel closes the pipe before it sets the new command line.
  while (read_whole_file("/proc/" + std::to_string(child) + "/cmdline").value_or("").empty()) {
    REQUIRE(::waitpid(child, nullptr, WNOHANG) == 0);
    ::sched_yield();
  }
  return child;
}

void end_child(pid_t child) {
  ::kill(child, SIGKILL);
  ::waitpid(child, nullptr, 0);
}

} // namespace

TEST_CASE("a process is found by its arguments, whatever the directory of its program") {
  auto length = "4321." + std::to_string(::getpid());
  auto child = start_sleep(length);
  CHECK(find_process({"/usr/lib/after/sleep", length}) == child);
  CHECK(find_process({"/usr/lib/before/sleep", length + "1"}) == 0);
  CHECK(find_process({"/usr/lib/before/other", length}) == 0);
  end_child(child);
}

TEST_CASE("a process in a container is not taken for the helper whose command line it has") {
  if (!test::is_root()) return;
  auto length = "4322." + std::to_string(::getpid());
  auto guest = start_sleep(length, CLONE_NEWPID);
  CHECK(find_process({"sleep", length}) == 0);
  auto helper = start_sleep(length);
  CHECK(find_process({"sleep", length}) == helper);
  end_child(guest);
  CHECK_FALSE(is_in_own_pid_namespace(guest)); // it can end during a search
  end_child(helper);
}
