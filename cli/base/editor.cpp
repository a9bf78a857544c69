#include "cli/base/editor.hpp"

#include "cli/base/scratch_dir.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <iterator>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

extern char** environ;

namespace troupe {
namespace {

std::string editor() {
  for (auto* name : {"VISUAL", "EDITOR"})
    if (const char* set = std::getenv(name); set && *set) return set;
  return "vi";
}

// The terminal is the editor's meanwhile.
outcome<void> run_editor(const std::string& file) {
  auto program = editor();
  std::string shell = "sh", option = "-c", line = program + " \"$@\"", path = file; // it may have options: "vim -n"
  char* arguments[] = {shell.data(), option.data(), line.data(), program.data(), path.data(), nullptr};
  pid_t child = 0;
  if (int failed = posix_spawnp(&child, shell.c_str(), nullptr, nullptr, arguments, environ))
    return fail_errno(failed, "Cannot start the editor " + program);
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  if (status == 0) return {};
  return fail(fault::cancelled, "The editor (" + program + ") failed; nothing was changed");
}

} // namespace

outcome<std::string> edit_text(const std::string& text) {
  if (!isatty(STDIN_FILENO)) return std::string{std::istreambuf_iterator<char>{std::cin}, {}};
  auto dir = TRY(scratch_dir::make("edit"));
  auto file = dir.path() + "/edit.yaml";
  std::ofstream out{file, std::ios::binary};
  if (!(out << text) || !out.flush()) return fail_errno(errno, "Cannot write the text to edit to " + file);
  out.close();
  TRY(run_editor(file));
  return read_whole_file(file);
}

} // namespace troupe
