#include "actors/networks/service_process.hpp"

#include "runtime/child.hpp"
#include "runtime/log.hpp"
#include "runtime/process.hpp"

#include <csignal>
#include <filesystem>
#include <fstream>
#include <poll.h>
#include <unistd.h>

namespace troupe {
namespace {

using command_line = std::vector<std::string>;

constexpr int end_wait_ms = 5000;

// Before the start already (as process 0): a daemon may be killed before it knows the number.
void write_down(const std::string& note, const command_line& command, pid_t pid) {
  auto fresh = note + ".new";
  std::ofstream out{fresh, std::ios::trunc};
  out << pid << ' ' << process_start_time(pid) << '\n';
  for (auto& word : command) out << word << '\n';
  out.close();
  if (!out) return log().error("Cannot write {}", fresh); // on a full disk the earlier note is still the better one
  std::error_code failed;
  std::filesystem::rename(fresh, note, failed);
  if (failed) log().error("{}: {}", note, failed.message());
}

struct written_down {
  process found; // nullptr: it does not run
  command_line command;
};

written_down find_noted(loop& io, const std::string& note) {
  written_down out;
  std::ifstream in{note};
  pid_t pid = 0;
  uint64_t started = 0;
  std::string rest;
  if (!(in >> pid >> started) || !std::getline(in, rest)) return out;
  for (std::string word; std::getline(in, word);) out.command.push_back(word);
  if (pid == 0) {
    pid = find_process(out.command);
    started = process_start_time(pid);
  }
  if (auto adopted = adopt(io, pid, started, [] {})) out.found = std::move(*adopted);
  return out;
}

// A process that was started on a full disk has no note, and is found by its command.
written_down find_running(loop& io, const std::string& note, const command_line& command) {
  auto noted = find_noted(io, note);
  auto pid = noted.found ? 0 : find_process(command);
  if (pid == 0) return noted;
  auto adopted = adopt(io, pid, process_start_time(pid), [] {});
  return adopted ? written_down{std::move(*adopted), command} : noted;
}

void end_and_wait(const process& which) {
  if (!which) return;
  auto pidfd = open_pidfd(which->pid());
  which->signal(SIGTERM);
  pollfd end{pidfd.get(), POLLIN, 0};
  if (!pidfd || poll(&end, 1, end_wait_ms) != 0) return;
  which->signal(SIGKILL);
  poll(&end, 1, end_wait_ms);
}

} // namespace

outcome<process> start_service(const service_start& what) {
  auto before = find_running(what.io, what.note, what.command);
  if (before.found && before.command == what.command) {
    auto pid = before.found->pid();
    write_down(what.note, what.command, pid);
    if (auto ours = adopt(what.io, pid, process_start_time(pid), [ended = what.ended] { ended({}); }))
      return process{std::move(*ours)};
  }
  end_and_wait(before.found);
  if (auto free = what.check_free(); !free) return tl::unexpected{free.error()};
  child_spec spec;
  spec.command = what.command;
  write_down(what.note, what.command, 0);
  auto started = spawn(what.io, spec, what.ended);
  if (!started) return tl::unexpected{started.error()};
  process out{std::move(*started)};
  write_down(what.note, what.command, out->pid());
  return out;
}

void end_service(loop& io, const std::string& note, const process& running) {
  end_and_wait(running ? running : find_noted(io, note).found);
}

} // namespace troupe
