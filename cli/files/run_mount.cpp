#include "cli/base/interrupt.hpp"
#include "cli/files/place.hpp"
#include "cli/instances/runs.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <array>
#include <climits>
#include <filesystem>
#include <iostream>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>

namespace troupe {
namespace {

outcome<http_client::upgraded> open_sftp_session(const place& at) {
  return at.on.at.http().upgrade(at.url("/sftp"), "sftp");
}

/// Copies bytes between the server and a local SFTP client, until the client closes its end or `stop` is readable.
outcome<void> relay_sftp(http_client::upgraded& link, int input, int output, int stop) {
  auto& server = *link.stream;
  std::string up, down = std::exchange(link.first_bytes, {});
  std::vector<char> block(256 << 10);
  auto waits = [](ssize_t moved) { return moved < 0 && (errno == EAGAIN || errno == EINTR); };
  for (;;) {
    auto of_server = static_cast<short>((down.empty() ? POLLIN : 0) | (up.empty() ? 0 : POLLOUT));
    std::array<pollfd, 4> watched{{{stop, POLLIN, 0},
                                   {up.empty() ? input : -1, POLLIN, 0},
                                   {down.empty() ? -1 : output, POLLOUT, 0},
                                   {of_server ? server.fd() : -1, of_server, 0}}};
    ::poll(watched.data(), watched.size(), down.empty() && server.holds_input() ? 0 : -1);
    if (watched[0].revents) return {};
    if (watched[1].revents) {
      auto got = ::read(input, block.data(), block.size());
      if (got <= 0 && !waits(got)) return {};
      if (got > 0) up.assign(block.data(), static_cast<size_t>(got));
    }
    if (watched[2].revents) { // a pipe that has room takes PIPE_BUF bytes without blocking
      auto put = input == output ? ::send(output, down.data(), down.size(), MSG_DONTWAIT)
                                 : ::write(output, down.data(), std::min<size_t>(down.size(), PIPE_BUF));
      if (put < 0 && !waits(put)) return {};
      if (put > 0) down.erase(0, static_cast<size_t>(put));
    }
    if (!up.empty()) {
      auto put = server.send(up.data(), up.size());
      if (put < 0 && !waits(put)) return fail_errno(errno, "Cannot write to the server");
      if (put > 0) up.erase(0, static_cast<size_t>(put));
    }
    if (!down.empty()) continue;
    auto got = server.receive(block.data(), block.size());
    if (got <= 0 && !waits(got)) return fail(fault::unavailable, "The server has ended the SFTP session");
    if (got > 0) down.assign(block.data(), static_cast<size_t>(got));
  }
}

outcome<pid_t> start_sshfs(const std::string& source, const std::string& directory, int socket) {
  std::vector<std::string> words{"sshfs", "-f", "-o", "passive,nosuid,nodev", source, directory};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  for (int standard : {STDIN_FILENO, STDOUT_FILENO}) posix_spawn_file_actions_adddup2(&actions, socket, standard);
  pid_t child = 0;
  int problem = posix_spawnp(&child, "sshfs", &actions, nullptr, c_strings(words).data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (problem == ENOENT) return fail(fault::not_found, "sshfs is not installed: apt install sshfs");
  return problem == 0 ? outcome<pid_t>{child} : fail_errno(problem, "Cannot start sshfs");
}

} // namespace

outcome<void> run_file_sftp(const invocation& call) {
  auto at = TRY(find_place(call, call.text(call.values.contains("POOL") ? "VOLUME" : "INSTANCE") + '/'));
  if (at.path != "/") return call.misuse("An SFTP session cannot be limited to a path");
  auto link = TRY(open_sftp_session(at));
  return relay_sftp(link, STDIN_FILENO, STDOUT_FILENO, -1);
}

outcome<void> run_file_mount(const invocation& call) {
  auto& typed = call.text("SOURCE");
  auto at = TRY(find_place(call, typed.find('/') == typed.npos ? typed + '/' : typed));
  std::error_code unseen;
  auto directory = std::filesystem::absolute(call.text("DIRECTORY"), unseen);
  if (!std::filesystem::is_directory(directory, unseen))
    return fail(fault::not_found, "There is no directory " + directory.string());
  auto link = TRY(open_sftp_session(at));
  auto ends = TRY(make_socket_pair());
  auto child = TRY(start_sshfs(at.owner + ':' + at.path, directory, ends.theirs.get())); // before signals are blocked
  ends.theirs.reset();
  interrupt stop;
  if (!call.flag("--quiet")) std::cerr << "Mounting on " << directory.string() << "; Ctrl-C unmounts it\n";
  auto relayed = relay_sftp(link, ends.ours.get(), ends.ours.get(), stop.fd());
  bool ended_by_itself = relayed && stop.check();
  if (!ended_by_itself) ::kill(child, SIGTERM); // it unmounts
  ::shutdown(ends.ours.get(), SHUT_WR);         // fails the requests that are under way
  int status = 0;
  ::waitpid(child, &status, 0);
  return ended_by_itself && status != 0 ? fail(fault::backend_failed, "sshfs failed") : relayed;
}

} // namespace troupe
