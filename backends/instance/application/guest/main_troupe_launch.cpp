// troupe-launch runs inside an application container, with no more permissions than its root.
//   troupe-launch                                 as process 1: prepares the container, and becomes the application
//   troupe-launch USER GROUPS DIRECTORY WORD...   runs a health probe. SIGTERM kills all of its processes
#include "backends/instance/application/guest/account.hpp"
#include "backends/instance/application/guest/network.hpp"
#include "backends/instance/application/guest/volume_fill.hpp"
#include "backends/instance/application/launch_paths.hpp"
#include "backends/instance/frame.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <filesystem>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>

namespace troupe::launch {
namespace {

/// Returns in a new child. The parent reaps all processes, calls `on_signal`, and ends with the child's status.
outcome<void> fork_and_supervise(void (*on_signal)(pid_t child, int number)) {
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_BLOCK, &all, nullptr);
  const pid_t child = fork();
  if (child < 0) return fail_errno(errno, "Cannot start a process");
  if (child == 0) return {};
  closefrom(STDERR_FILENO + 1);
  for (int status = 0;;) {
    if (int number = sigwaitinfo(&all, nullptr); number > 0 && number != SIGCHLD) on_signal(child, number);
    for (pid_t ended = 0; (ended = waitpid(-1, &status, WNOHANG)) > 0;)
      if (ended == child) _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
  }
}

outcome<void> execute(const account& who, const std::string& directory, const std::vector<std::string>& command) {
  if (chdir(directory.c_str()) != 0) return fail_errno(errno, "Cannot enter the working directory " + directory);
  TRY(become(who));
  setenv("HOME", who.home.c_str(), 0);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  execvp(command.at(0).c_str(), c_strings(command).data());
  return fail_errno(errno, "Cannot run \"" + command[0] + '"');
}

// The log gets the bytes as they were written, and any user can open /dev/stdout.
outcome<void> prepare_console(const account& who, bool has_input) {
  termios mode{};
  bool good = tcgetattr(STDOUT_FILENO, &mode) == 0;
  mode.c_oflag &= ~static_cast<tcflag_t>(OPOST);
  if (!good || tcsetattr(STDOUT_FILENO, TCSANOW, &mode) != 0 || fchmod(STDOUT_FILENO, 0622) != 0 ||
      (fchown(STDOUT_FILENO, who.uid, who.gid) != 0 && errno != EINVAL))
    return fail_errno(errno, "Cannot prepare the console");
  if (!has_input) dup2(TRY(open_path("/dev/null", O_RDONLY)).get(), STDIN_FILENO);
  return {};
}

outcome<void> prepare_files(schema::ApplicationLaunch::Reader what) {
  for (const auto& path : to_vector(what.getVolumes())) TRY(fill_empty_volume(path));
  for (const char* path : {image_path, socket_path})
    if (umount2(path, MNT_DETACH) != 0) return fail_errno(errno, std::string{"Cannot unmount "} + path);
  std::error_code reported_later;
  std::filesystem::create_directories(text(what.getCwd()), reported_later);
  return {};
}

outcome<void> run_application(schema::ApplicationLaunch::Reader what, int daemon) {
  umask(022);
  if (sethostname(what.getHostname().cStr(), what.getHostname().size()) != 0)
    return fail_errno(errno, "Cannot set the host name");
  TRY(start_network(what));
  TRY(prepare_files(what));
  const auto who = TRY(find_account(view(what.getUser()), view(what.getGroups())));
  TRY(prepare_console(who, what.getHasInput()));
  clearenv();
  for (auto variable : what.getEnvironment()) setenv(variable.getKey().cStr(), variable.getValue().cStr(), 1);
  if (what.getHasInit()) TRY(fork_and_supervise([](pid_t child, int number) { kill(child, number); }));
  TRY(write_all(daemon, {&ready_mark, 1}, "to the daemon"));
  return execute(who, text(what.getCwd()), to_vector(what.getCommand()));
}

outcome<void> run_as_init() {
  const unique_fd daemon{socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  sockaddr_un address{AF_UNIX};
  std::string_view{socket_path}.copy(address.sun_path, sizeof address.sun_path - 1);
  if (connect(daemon.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
    return fail_errno(errno, "Cannot reach the daemon");
  auto request = message<schema::ApplicationLaunch>::from_bytes(TRY(receive_frame(daemon.get())).bytes);
  auto failed = request.read([&](auto what) { return run_application(what, daemon.get()); });
  TRY(write_all(daemon.get(), failed.error().message, "to the daemon"));
  return failed;
}

outcome<void> run_probe(const std::vector<std::string>& words) {
  if (words.size() < 4) return fail(fault::invalid, "troupe-launch is started by the daemon only");
  const auto who = TRY(find_account(words[0], words[1]));
  TRY(fork_and_supervise([](pid_t child, int) { kill(-child, SIGKILL); }));
  setsid();
  return execute(who, words[2], {words.begin() + 3, words.end()});
}

} // namespace
} // namespace troupe::launch

int main(int count, char** words) {
  auto failed = getpid() == 1 ? troupe::launch::run_as_init() : troupe::launch::run_probe({words + 1, words + count});
  std::fprintf(stderr, "troupe: %s\n", failed.error().message.c_str());
  return 127;
}
