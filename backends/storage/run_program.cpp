#include "backends/storage/run_program.hpp"

#include "backends/program_start.hpp"
#include "messages/try.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <csignal>
#include <poll.h>
#include <string_view>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

namespace troupe {
namespace {

outcome<std::string> content(const unique_fd& file) {
  if (lseek(file.get(), 0, SEEK_SET) != 0) return fail_errno(errno, "Cannot read the output of a program");
  auto text = TRY(read_all(file.get(), "the output of a program"));
  while (!text.empty() && (text.back() == '\n' || text.back() == '\r')) text.pop_back();
  return text;
}

bool ends_within(pid_t child, std::chrono::milliseconds time) {
  unique_fd process{static_cast<int>(syscall(SYS_pidfd_open, child, 0))};
  pollfd end{process.get(), POLLIN, 0};
  int ready = 0;
  do ready = process ? poll(&end, 1, static_cast<int>(time.count())) : 1;
  while (ready < 0 && errno == EINTR);
  return ready > 0;
}

int wait_status(pid_t child) {
  int status = -1;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  return status;
}

} // namespace

outcome<pid_t> start_program(std::vector<std::string> arguments, int output, int complaints, int kept_open) {
  arguments.front() = TRY(require_program(arguments.front()));
  program_start child;
  child.give(output, 1);
  child.give(complaints, 2);
  if (kept_open >= 0) child.give(kept_open, 0);
  return child.start(std::move(arguments), {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"});
}

bool is_installed(const std::string& program) { return !find_program(program).empty(); }

void abandon_program(pid_t child) {
  kill(child, SIGKILL);
  if (ends_within(child, std::chrono::seconds{1}))
    wait_status(child);
  else
    std::thread{wait_status, child}.detach();
}

std::string last_complaint(const unique_fd& complaints) {
  constexpr size_t lines_max = 3, bytes_max = 500;
  auto text = content(complaints).value_or("");
  auto lines = split_nonempty(text, '\n');
  lines.erase(lines.begin(), lines.end() - static_cast<ptrdiff_t>(std::min(lines.size(), lines_max)));
  for (auto& line : lines) line = trimmed(line, " \t\r.");
  return joined(lines, "; ").substr(0, bytes_max);
}

outcome<std::string> run_program(std::vector<std::string> arguments, const program_options& options) {
  auto name = arguments.front();
  unique_fd out{memfd_create("out", MFD_CLOEXEC)}, err{memfd_create("err", MFD_CLOEXEC)};
  if (!out || !err) return fail_errno(errno, "Cannot create a buffer for the output of " + name);
  auto child = TRY(start_program(std::move(arguments), out.get(), err.get(), options.kept_open));
  if (!ends_within(child, options.deadline)) {
    abandon_program(child);
    return fail(fault::timed_out,
                "The program " + name + " did not end within " + std::to_string(options.deadline.count()) + " s");
  }
  if (wait_status(child) == 0) return TRY(content(out)) + (options.with_errors ? '\n' + content(err).value_or("") : "");
  return fail(fault::backend_failed, "The program " + name + " failed: " + last_complaint(err));
}

} // namespace troupe
