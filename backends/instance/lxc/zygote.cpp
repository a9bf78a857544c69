#include "backends/instance/lxc/zygote.hpp"

#include "backends/instance/sockets.hpp"
#include "backends/program_start.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

constexpr int helper_socket = 3; // as main_troupe_lxc.cpp expects it
constexpr int attempts_max = 3;
constexpr uint32_t grace_seconds = 2;

/// One byte with one descriptor. False: the other end has gone.
bool hand_over(int socket, int fd) { return send_with(socket, "j", fd) == 1; }

/// The byte with which a job shows that it exists; false: the socket was closed instead.
bool job_begins(int socket) {
  char byte = 0;
  ssize_t n = 0;
  do n = ::recv(socket, &byte, 1, 0);
  while (n < 0 && errno == EINTR);
  return n == 1;
}

} // namespace

zygote::zygote(std::string program, std::string lxcpath) : program_{std::move(program)}, lxcpath_{std::move(lxcpath)} {}

zygote::~zygote() { forget_locked(); }

pid_t zygote::pid() const {
  std::lock_guard hold{lock_};
  return pid_;
}

/// Closing the socket is what ends it; it has nothing to finish.
void zygote::forget_locked() {
  socket_.reset();
  if (pid_ > 0)
    while (::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
    }
  pid_ = 0;
}

outcome<void> zygote::start_locked() {
  auto [ours, theirs] = TRY(make_socket_pair(SOCK_SEQPACKET)); // each message wakes one of those that wait
  program_start helper;
  helper.give(theirs.get(), helper_socket);
  // liblxc's calls of other libraries are looked up once, not by each child anew.
  auto pid = helper.start({program_, lxcpath_}, {"LD_BIND_NOW=1"});
  if (!pid) return tl::unexpected{pid.error()};
  pid_ = *pid;
  socket_ = std::move(ours);
  return {};
}

outcome<zygote::submitted> zygote::submit(pid_t dead) {
  auto sockets = make_socket_pair();
  if (!sockets) return tl::unexpected{sockets.error()};
  std::lock_guard hold{lock_};
  if (pid_ == dead) forget_locked(); // its children may live a moment longer, and would take this job too
  if (socket_ && hand_over(socket_.get(), sockets->theirs.get())) return submitted{std::move(sockets->ours), pid_};
  forget_locked();
  if (auto started = start_locked(); !started) return tl::unexpected{started.error()};
  if (hand_over(socket_.get(), sockets->theirs.get())) return submitted{std::move(sockets->ours), pid_};
  forget_locked();
  return fail(fault::backend_failed, "The lxc helper ended as soon as it was started");
}

outcome<job_reply> zygote::run(const job_request& request, std::span<const int> fds) {
  auto seconds = request.read([](auto r) { return r.getSeconds(); });
  pid_t dead = 0;
  for (int attempt = 0; attempt < attempts_max; ++attempt) {
    auto job = submit(dead);
    if (!job) return tl::unexpected{job.error()};
    int socket = job->socket.get();
    auto sent = send_message(socket, request, fds); // it lies there until somebody takes it
    if (!job_begins(socket)) {                      // the helper was killed with the job in its queue
      dead = job->helper;
      continue;
    }
    if (!sent) return tl::unexpected{sent.error()};
    if (seconds > 0) limit_waiting(socket, seconds + grace_seconds); // it kills itself before, if it can
    auto reply = next_answer(socket);
    if (seconds > 0) limit_waiting(socket, 0);
    if (reply) reply->socket = std::move(job->socket);
    return reply;
  }
  return fail(fault::backend_failed, "The lxc helper cannot start a job");
}

} // namespace troupe::lxc
