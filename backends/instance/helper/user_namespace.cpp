#include "backends/instance/helper/user_namespace.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <sched.h>
#include <string>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe {
namespace {

outcome<void> write_file(const std::string& path, const std::string& text) {
  unique_fd fd{::open(path.c_str(), O_WRONLY | O_CLOEXEC)};
  if (!fd || ::write(fd.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()))
    return fail_errno(errno, "Cannot write " + path);
  return {};
}

int wait_for_end(void*) {
  for (;;) ::pause();
}

} // namespace

/// A namespace with a map needs a process for a moment. It shares our memory, so that nothing has to be copied for it.
outcome<unique_fd> open_user_namespace(const id_maps& maps) {
  alignas(16) std::array<char, 16 << 10> stack;
  pid_t child = ::clone(wait_for_end, stack.data() + stack.size(), CLONE_NEWUSER | CLONE_VM | SIGCHLD, nullptr);
  if (child < 0) return fail(fault::unsupported, "The kernel cannot create a user namespace");
  auto proc = "/proc/" + std::to_string(child);
  auto written =
      write_file(proc + "/uid_map", maps.uids).and_then([&] { return write_file(proc + "/gid_map", maps.gids); });
  unique_fd space{written ? ::open((proc + "/ns/user").c_str(), O_RDONLY | O_CLOEXEC) : -1};
  int problem = errno;
  ::kill(child, SIGKILL);
  ::waitpid(child, nullptr, 0);
  if (!written) return tl::unexpected{written.error()};
  if (!space) return fail_errno(problem, "Cannot open the user namespace");
  return space;
}

} // namespace troupe
