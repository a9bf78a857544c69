#include "backends/instance/lxc/helper/exec_keeper.hpp"
#include "backends/instance/lxc/helper/isolation.hpp"
#include "backends/instance/lxc/helper/jobs.hpp"
#include "backends/instance/lxc/helper/newcomer.hpp"
#include "backends/instance/lxc/helper/root_view.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <lxc/attach_options.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <tuple>
#include <unistd.h>

namespace troupe::lxc {
namespace {

/// For the way to the command's first instruction, on which file systems of the instance's own may hang. Shorter than
/// the job's, which would not end the command.
constexpr int start_patience_ms = 20'000;
constexpr int enter_tries = 5;

constexpr uint32_t tty_group = 5;

struct pty_pair {
  unique_fd master, slave;
};

outcome<pty_pair> open_pty(const job_context& job, schema::ExecJob::Reader request) {
  auto c = TRY(open_container(job));
  unique_fd devpts{c->devpts_fd(c.get())};
  if (!devpts) return fail(fault::backend_failed, "liblxc did not return the instance's devpts");
  pty_pair pty;
  pty.master = unique_fd{::openat(devpts.get(), "ptmx", O_RDWR | O_NOCTTY | O_CLOEXEC)};
  int unlock = 0;
  if (!pty.master || ::ioctl(pty.master.get(), TIOCSPTLCK, &unlock) < 0)
    return fail_errno(errno, "Cannot open a terminal in the instance");
  pty.slave = unique_fd{::ioctl(pty.master.get(), TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC)};
  if (!pty.slave) return fail_errno(errno, "Cannot open a terminal in the instance");
  auto ids = maps_of_process(request.getLeader());
  if (::fchown(pty.slave.get(), host_id(ids.uids, request.getUid()), host_id(ids.gids, tty_group)) < 0)
    return fail_errno(errno, "Cannot hand the terminal to the user");
  winsize size{};
  size.ws_col = request.getWidth();
  size.ws_row = request.getHeight();
  if (size.ws_col > 0 && size.ws_row > 0) ::ioctl(pty.master.get(), TIOCSWINSZ, &size);
  return pty;
}

/// The ends of what records, and what the command writes into instead of the files.
outcome<void> connect_recordings(job_context& job, kept_command& kept) {
  for (int stream : {1, 2}) {
    auto ends = TRY(make_pipe());
    kept.ends[stream] = std::move(ends.read);
    kept.recordings[stream] = std::exchange(job.fds[stream], std::move(ends.write));
  }
  return {};
}

outcome<kept_command> what_is_kept(job_context& job, schema::ExecJob::Reader request) {
  kept_command kept;
  kept.operation = text(request.getOperation());
  auto note = request.getNote();
  kept.note.assign(reinterpret_cast<const char*>(note.begin()), note.size());
  kept.attended = !request.getUnattended();
  kept.record = request.getRecord();
  if (request.getInteractive()) return kept;
  size_t next = 3;
  for (int stream = 0; stream < 3; ++stream)
    if ((request.getEnds() & (1 << stream)) && next < job.fds.size()) kept.ends[stream] = std::move(job.fds[next++]);
  if (kept.record > 0) TRY(connect_recordings(job, kept));
  return kept;
}

/// Lets the command open /dev/stdout and its like. A user who has no id on the host cannot start it anyway.
void chown_pipes(const newcomer::person& who, pid_t leader) {
  auto ids = maps_of_process(leader);
  for (int stream : who.streams)
    if (struct stat st{}; ::fstat(stream, &st) == 0 && S_ISFIFO(st.st_mode))
      std::ignore = ::fchown(stream, host_id(ids.uids, who.uid), host_id(ids.gids, who.gid));
}

/// What liblxc's attach needs.
struct guided {
  command_line& line;
  int go[2] = {-1, -1}; // a byte in it lets the command begin
};

int begin_guided(void* data) {
  auto& me = *static_cast<guided*>(data);
  char go = 0;
  ::close(me.go[1]);
  if (::read(me.go[0], &go, 1) != 1) return 126; // liblxc says that we are not here
  return me.line.become();
}

/// Under a seccomp policy that asks a supervisor, liblxc's attach fails now and then for no lasting reason, at a moment
/// when the process inside may be there already. That one is told nothing and ends; only the one that liblxc reports
/// becomes the command.
outcome<pid_t> enter_guided(const job_context& job, command_line& line, const newcomer::person& who,
                            const process_settings& settings) {
  auto c = TRY(open_container(job));
  lxc_attach_options_t options = LXC_ATTACH_OPTIONS_DEFAULT;
  options.env_policy = LXC_ATTACH_CLEAR_ENV;
  options.uid = who.uid;
  options.gid = who.gid;
  options.stdin_fd = who.streams[0];
  options.stdout_fd = who.streams[1];
  options.stderr_fd = who.streams[2];
  char root[] = "/";
  options.initial_cwd = root;
  for (int tries = 0; tries < enter_tries; ++tries) {
    guided me{line};
    if (::pipe2(me.go, O_CLOEXEC) < 0) return fail_errno(errno, "Cannot create a pipe");
    unique_fd read_end{me.go[0]}, write_end{me.go[1]};
    pid_t command = -1;
    if (c->attach(c.get(), begin_guided, &me, &options, &command) < 0 || command <= 0) continue;
    if (!settings.apply_to(("/proc/" + std::to_string(command)).c_str(), command))
      return fail_errno(errno, "Cannot set the limits of the command");
    if (::write(write_end.get(), "g", 1) == 1) return command;
  }
  return fail(fault::backend_failed, "liblxc could not enter the instance");
}

outcome<void> check_started(int report, const command_line& line) {
  pollfd told{report, POLLIN, 0};
  int n = 0;
  while ((n = ::poll(&told, 1, start_patience_ms)) < 0 && errno == EINTR) {
  }
  if (n == 0) return fail(fault::timed_out, "The command does not start: a file system of the instance hangs");
  start_failure failure{};
  if (::read(report, &failure, sizeof failure) != sizeof failure || failure.where == stage::exec) return {};
  if (failure.where == stage::enter) return fail_errno(failure.number, "Cannot enter the instance");
  return fail(fault::invalid, "The instance has no working directory " + (line.cwd().empty() ? "/" : line.cwd()));
}

outcome<void> tell_running(const job_context& job, const unique_fd& terminal) {
  auto told = answer::make([](schema::HelperAnswer::Builder a) { a.setRunning(); });
  return terminal ? send_message(job.socket, told, std::array{terminal.get()}) : send_message(job.socket, told);
}

/// All is ready for a command that is held, but there is no process yet: inside, it would be at the mercy of others.
/// False: the daemon does not want it any more.
bool await_go(const job_context& job, const unique_fd& terminal) {
  auto left = ::alarm(0);
  if (!tell_running(job, terminal)) return false;
  for (bool go = false; !go;) {
    auto said = receive_frame(job.socket);
    if (!said) return false;
    go = message<schema::HelperSignal>::from_bytes(said->bytes).read([](auto s) { return s.getGo(); });
  }
  ::alarm(left);
  return true;
}

} // namespace

outcome<void> run_exec(job_context& job, schema::ExecJob::Reader request) {
  bool interactive = request.getInteractive();
  if (request.getCommand().size() == 0) return fail(fault::invalid, "The command is empty");
  if (!interactive && job.fds.size() < 3) return fail(fault::internal, "The command's descriptors are missing");
  auto kept = TRY(what_is_kept(job, request));
  auto report = TRY(make_report());
  command_line line{request, report};
  newcomer::person who{request.getUid(), request.getGid(), {}, interactive};
  unique_fd terminal;
  if (interactive) {
    auto made = TRY(open_pty(job, request));
    kept.pty = std::move(made.master);
    terminal = std::move(made.slave);
    who.streams.fill(terminal.get());
  } else {
    for (size_t i = 0; i < who.streams.size(); ++i) who.streams[i] = job.fds[i].get();
    chown_pipes(who, request.getLeader());
  }
  auto known = find_entrance(job);
  auto way = known ? newcomer::prepare(job, *known, request.getLeader()) : std::nullopt;
  TRY(isolate_next_process());
  exec_keeper keeper{job, std::move(kept)};
  TRY(keeper.open_socket());
  bool is_held = request.getHeld();
  if (is_held && !await_go(job, keeper.terminal())) return {};
  auto entered = TRY(way ? way->start(line, who)
                         : enter_guided(job, line, who, known ? process_settings{*known} : process_settings{}));
  // From here only the command holds its descriptors: their end must be its end.
  report.process.reset();
  job.fds.clear();
  terminal.reset();
  if (auto started = check_started(report.job.get(), line); !started) {
    ::kill(entered, SIGKILL);
    ::waitpid(entered, nullptr, 0);
    return started;
  }
  bool is_revocable = way && way->is_revocable();
  way.reset();
  ::alarm(0); // only its beginning is bounded
  // A daemon that has gone meanwhile is noticed as at any other time.
  if (!is_held) static_cast<void>(tell_running(job, keeper.terminal()));
  auto over = keeper.run(entered);
  job.is_reusable = is_revocable && keeper.is_dismissed() && newcomer::revoke();
  return over;
}

} // namespace troupe::lxc
