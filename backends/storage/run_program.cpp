#include "backends/storage/run_program.hpp"

#include "backends/program_start.hpp"

#include <cerrno>
#include <string_view>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr size_t output_max = 64 << 10;

std::string find_program(const std::string& name) {
  for (const char* directory : {"/usr/sbin/", "/usr/bin/", "/sbin/", "/bin/", "/usr/local/sbin/", "/usr/local/bin/"})
    if (auto path = directory + name; access(path.c_str(), X_OK) == 0) return path;
  return {};
}

std::string content(const unique_fd& file) {
  std::string text(output_max, 0);
  auto size = pread(file.get(), text.data(), text.size(), 0);
  text.resize(size > 0 ? static_cast<size_t>(size) : 0);
  while (!text.empty() && (text.back() == '\n' || text.back() == '\r')) text.pop_back();
  return text;
}

std::string last_line(const std::string& text) { return text.substr(text.rfind('\n') + 1); }

} // namespace

outcome<pid_t> start_program(std::vector<std::string> arguments, int output, int complaints, int kept_open) {
  auto name = arguments.front();
  auto path = find_program(name);
  if (path.empty()) return fail(fault::unsupported, "The program " + name + " is not installed");
  arguments.front() = path;
  program_start child;
  child.give(output, 1);
  child.give(complaints, 2);
  if (kept_open >= 0) child.give(kept_open, 3);
  return child.start(std::move(arguments), {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"});
}

std::string last_complaint(const unique_fd& complaints) { return last_line(content(complaints)); }

outcome<std::string> run_program(std::vector<std::string> arguments, int kept_open) {
  auto name = arguments.front();
  unique_fd out{memfd_create("out", MFD_CLOEXEC)}, err{memfd_create("err", MFD_CLOEXEC)};
  if (!out || !err) return fail_errno(errno, "Cannot create a buffer for the output of " + name);
  auto child = start_program(std::move(arguments), out.get(), err.get(), kept_open);
  if (!child) return tl::unexpected{child.error()};
  int status = 0;
  while (waitpid(*child, &status, 0) < 0)
    if (errno != EINTR) return fail_errno(errno, "Cannot wait for " + name);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return content(out);
  return fail(fault::backend_failed, "The program " + name + " failed: " + last_complaint(err));
}

} // namespace troupe
