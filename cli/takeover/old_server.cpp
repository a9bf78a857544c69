#include "cli/takeover/old_server.hpp"

#include "cli/base/child.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <poll.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

namespace troupe {
namespace {

constexpr const char* snap_directory = "/var/snap/lxd/common/lxd";
constexpr const char* usual_directories[] = {snap_directory, "/var/lib/lxd", "/var/lib/incus"};
constexpr const char* unit_suffixes[] = {".service",         ".socket",      "-containers.service",
                                         "-startup.service", "-user.socket", "-user.service"};

outcome<std::string> run_manager(std::vector<std::string> words, const std::vector<std::string>& more = {}) {
  words.insert(words.end(), more.begin(), more.end());
  interrupt stop;
  auto done = TRY(run_child({words}, stop));
  if (done.exit_code == 0) return std::string{trimmed(done.output)};
  return fail(fault::backend_failed, joined(words, " ") + " failed: " + std::string{trimmed(done.last_errors)});
}

std::string unit_property(const std::string& unit, const char* name) {
  return run_manager({"systemctl", "show", "--value", "--property", name, unit}).value_or("");
}

// The boot, and the process's start time in it. Empty: there is no such process, or it has ended.
std::string start_of_process(int pid) {
  auto line = read_whole_file("/proc/" + std::to_string(pid) + "/stat").value_or("");
  auto fields = split_nonempty(std::string_view{line}.substr(line.rfind(')') + 1), ' ');
  if (fields.size() < 20 || fields[0] == "Z") return {};
  return read_whole_file("/proc/sys/kernel/random/boot_id").value_or("") + std::string{fields[19]};
}

// Null: nothing answers there, or Troupe does.
nlohmann::json environment_at(const std::string& socket) {
  auto about = server{endpoint{socket}}.get("/1.0");
  if (!about || !about->contains("environment") || (*about)["environment"].contains("troupe_version")) return nullptr;
  return (*about)["environment"];
}

std::string socket_in(const std::string& directory) {
  constexpr const char* newer = "/run/incus/unix.socket";
  return directory == "/var/lib/incus" && std::filesystem::exists(newer) ? newer : directory + "/unix.socket";
}

outcome<void> find_manager(old_server& out, const std::string& name) {
  if ((out.is_snap = out.directory == snap_directory)) return {};
  if (unit_property(name + ".service", "MainPID") == std::to_string(out.pid)) {
    for (auto* suffix : unit_suffixes)
      if (unit_property(name + suffix, "LoadState") == "loaded") out.units.push_back(name + suffix);
    return {};
  }
  auto process = "/proc/" + std::to_string(out.pid);
  out.program = std::filesystem::read_symlink(process + "/exe");
  out.command_line = to_base64(TRY(read_whole_file(process + "/cmdline")));
  out.environment = to_base64(TRY(read_whole_file(process + "/environ")));
  if (std::filesystem::exists(out.program)) return {};
  return fail(fault::wrong_state, "The program of " + out.title + " was replaced; restart the server first");
}

std::vector<std::string> strings_in(const std::string& base64) {
  auto bytes = from_base64(base64).value_or("");
  auto parts = split(bytes, '\0');
  if (!parts.empty()) parts.pop_back();
  return {parts.begin(), parts.end()};
}

outcome<void> start_detached(const old_server& it) {
  auto words = strings_in(it.command_line), variables = strings_in(it.environment);
  auto argv = c_strings(words), envp = c_strings(variables);
  pid_t child = fork();
  if (child < 0) return fail_errno(errno, "Cannot start " + it.program);
  if (child > 0) return waitpid(child, nullptr, 0), outcome<void>{};
  if (setsid() < 0 || fork() != 0) _exit(0);
  int nothing = open("/dev/null", O_RDWR);
  for (int stream : {0, 1, 2}) dup2(nothing, stream);
  close_range(3, ~0u, 0);
  std::signal(SIGPIPE, SIG_DFL);
  execve(it.program.c_str(), argv.data(), envp.data());
  _exit(1);
}

} // namespace

outcome<void> await_answer(const server& daemon, const std::string& path, int seconds) {
  constexpr int pause_ms = 50;
  auto end = std::chrono::steady_clock::now() + std::chrono::seconds{seconds};
  for (;;) {
    auto answer = daemon.get(path);
    if (answer || std::chrono::steady_clock::now() > end) return answer.map([](auto&&) {});
    poll(nullptr, 0, pause_ms);
  }
}

outcome<old_server> old_server::find(const std::string& directory) {
  std::vector<std::string> found;
  if (!directory.empty()) found.push_back(std::filesystem::absolute(directory).lexically_normal() / "");
  if (!directory.empty()) found[0].pop_back();
  if (directory.empty()) found.assign(std::begin(usual_directories), std::end(usual_directories));
  auto tried = joined(found, ", ");
  std::erase_if(found, [](auto& each) { return environment_at(socket_in(each)).is_null(); });
  if (found.empty()) return fail(fault::not_found, "No LXD or Incus answers in " + tried + "; start it, or use --from");
  if (found.size() > 1)
    return fail(fault::invalid, "Servers answer in " + joined(found, " and ") + "; choose one with --from");
  old_server out{.directory = found[0], .socket = socket_in(found[0])};
  auto environment = environment_at(out.socket);
  auto name = text_of(environment, "server");
  out.title = (name == "incus" ? "Incus " : "LXD ") + text_of(environment, "server_version");
  out.pid = environment.value("server_pid", 0);
  out.started = start_of_process(out.pid);
  struct stat facts {};
  if (stat(out.socket.c_str(), &facts) != 0) return fail_errno(errno, "Cannot find " + out.socket);
  out.group = facts.st_gid;
  TRY(find_manager(out, name));
  return out;
}

// The units are masked first, or the next client would start the server again through its socket.
outcome<void> old_server::stop() const {
  if (!units.empty()) TRY(run_manager({"systemctl", "mask"}, units));
  bool is_same = !started.empty() && start_of_process(pid) == started;
  auto now = is_same ? nlohmann::json{} : environment_at(socket);
  int running = is_same ? pid : now.is_null() ? 0 : now.value("server_pid", 0);
  if (unique_fd process{running > 0 ? static_cast<int>(syscall(SYS_pidfd_open, running, 0)) : -1}; process) {
    // It may end without an answer, or be shutting down already.
    static_cast<void>(api().http().send({"PUT", "/internal/shutdown?force=true"}));
    if (!TRY(wait_for(process.get(), POLLIN, 900'000, nullptr)))
      return fail(fault::timed_out, title + " does not stop");
  }
  if (is_snap) TRY(run_manager({"snap", "stop", "--disable", "lxd"}));
  if (!units.empty()) TRY(run_manager({"systemctl", "stop"}, units));
  return {};
}

outcome<void> old_server::start() const {
  if (is_snap) {
    TRY(run_manager({"snap", "start", "--enable", "lxd"}));
  } else if (!units.empty()) {
    TRY(run_manager({"systemctl", "unmask"}, units));
    auto wanted = units;
    std::erase_if(wanted,
                  [&](auto& unit) { return unit != units[0] && unit_property(unit, "UnitFileState") != "enabled"; });
    TRY(run_manager({"systemctl", "start"}, wanted));
  } else if (environment_at(socket).is_null()) {
    TRY(start_detached(*this));
  }
  return await_answer(api(), "/internal/ready", 600);
}

} // namespace troupe
