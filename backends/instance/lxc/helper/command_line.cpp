#include "backends/instance/lxc/helper/command_line.hpp"

#include "messages/config_map.hpp"
#include "messages/descriptors.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

constexpr std::string_view default_path = "/bin:/usr/bin"; // of a command without PATH
constexpr int not_found = 127, not_executable = 126;
char shell[] = "/bin/sh";

/// As execvp looks for it, but in the environment that the command is going to have.
std::vector<std::string> places_of(const std::string& program, const std::vector<std::string>& variables) {
  if (program.empty() || program.find('/') != std::string::npos) return {program};
  std::string_view path = default_path;
  for (std::string_view variable : variables)
    if (variable.starts_with("PATH=")) path = variable.substr(5);
  std::vector<std::string> out;
  for (size_t at = 0; at <= path.size();) {
    auto end = std::min(path.find(':', at), path.size());
    auto folder = std::string{path.substr(at, end - at)};
    out.push_back(folder.empty() ? program : folder + "/" + program);
    at = end + 1;
  }
  return out;
}

/// Whether it may still be in another place.
bool goes_on(int number) {
  return number == EACCES || number == ENOENT || number == ENOTDIR || number == ESTALE || number == ENODEV ||
         number == ETIMEDOUT;
}

} // namespace

outcome<start_report> make_report() {
  auto ends = TRY(make_socket_pair(SOCK_STREAM | SOCK_NONBLOCK));
  return start_report{std::move(ends.ours), std::move(ends.theirs)};
}

command_line::command_line(schema::ExecJob::Reader request, const start_report& report)
    : report_{report.process.get()}, words_{to_vector(request.getCommand())}, cwd_{text(request.getCwd())} {
  for (auto variable : request.getEnvironment())
    variables_.push_back(text(variable.getKey()) + "=" + text(variable.getValue()));
  if (!words_.empty()) places_ = places_of(words_.front(), variables_);
  argv_ = c_strings(words_);
  envp_ = c_strings(variables_);
  shell_ = argv_;
  shell_.insert(shell_.begin(), shell);
}

int command_line::give_up(stage where, int status) const {
  start_failure failure{where, errno};
  [[maybe_unused]] auto n = ::write(report_, &failure, sizeof failure);
  return status;
}

void command_line::run() {
  bool forbidden = false;
  for (auto& place : places_) {
    ::execve(place.c_str(), argv_.data(), envp_.data());
    if (errno == ENOEXEC) {
      shell_[1] = place.data();
      ::execve(shell, shell_.data(), envp_.data());
    }
    if (!goes_on(errno)) return;
    forbidden = forbidden || errno == EACCES;
  }
  if (forbidden) errno = EACCES;
}

int command_line::become() {
  std::array keep{report_}; // a socket, through which no path leads
  close_all_except(keep);
  ::setsid(); // fails when a terminal has already made it a session leader
  for (int number = 1; number < NSIG; ++number) ::signal(number, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  ::umask(022);
  ::prctl(PR_SET_PDEATHSIG, SIGKILL); // nobody could end it, or tell how it ended, without the job
  char nothing = 0;
  if (::read(report_, &nothing, 1) == 0) return not_executable; // the job had gone before that
  bool there = cwd_.empty() ? ::chdir("/root") == 0 || ::chdir("/") == 0 : ::chdir(cwd_.c_str()) == 0;
  if (!there) return give_up(stage::chdir);
  run();
  return give_up(stage::exec, errno == ENOENT ? not_found : not_executable);
}

} // namespace troupe::lxc
