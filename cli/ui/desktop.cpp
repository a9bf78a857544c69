#include "cli/ui/desktop.hpp"

#include <charconv>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <string_view>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe {
namespace {

std::string_view variable(const char* name) {
  auto* value = std::getenv(name);
  return value ? value : "";
}

/// With what sudo has taken out of his environment, and his browser needs to find itself.
bool become(uid_t user) {
  if (user == ::geteuid()) return true;
  auto* entry = ::getpwuid(user);
  if (!entry) return false;
  ::setenv("HOME", entry->pw_dir, 1);
  ::setenv("USER", entry->pw_name, 1);
  ::setenv("LOGNAME", entry->pw_name, 1);
  ::setenv("XDG_RUNTIME_DIR", ("/run/user/" + std::to_string(user)).c_str(), 1);
  auto group = entry->pw_gid;
  return ::initgroups(entry->pw_name, group) == 0 && ::setgid(group) == 0 && ::setuid(user) == 0;
}

/// A browser outlives us: it takes no part in our terminal, its Ctrl-C, or what we do about signals.
void leave_terminal() {
  ::setsid();
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  std::signal(SIGPIPE, SIG_DFL);
  int nothing = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  for (int standard : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(nothing, standard);
}

} // namespace

std::optional<uid_t> desktop_user() {
  if (variable("DISPLAY").empty() && variable("WAYLAND_DISPLAY").empty()) return std::nullopt;
  auto caller = variable("SUDO_UID");
  uid_t user = ::geteuid();
  if (user != 0 || caller.empty()) return user;
  auto read = std::from_chars(caller.data(), caller.data() + caller.size(), user);
  return read.ec == std::errc{} ? std::optional{user} : std::nullopt;
}

void open_in_browser(const std::string& url, uid_t user) {
  auto child = ::fork();
  if (child > 0) ::waitpid(child, nullptr, 0);
  if (child != 0) return;
  leave_terminal();
  // A grandchild, whom nobody has to wait for: xdg-open may last as long as the browser.
  if (become(user) && ::fork() == 0) ::execlp("xdg-open", "xdg-open", url.c_str(), nullptr);
  ::_exit(0);
}

} // namespace troupe
