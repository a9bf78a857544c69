// troupe-lxc: the only program that links liblxc. It waits on the daemon's socket (descriptor 3); every message carries
// one end of a job's socketpair, which one of the children takes that were forked before: copying a process takes
// longer than most jobs. It has no threads and never blocks on a job, and the monitors of containers share this
// process's memory. It ends when the daemon closes the socket; jobs and monitors live on.

#include "backends/instance/lxc/helper/isolation.hpp"
#include "backends/instance/lxc/helper/jobs.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

namespace {

constexpr int daemon_socket = 3;

/// A job's socket; -1: the daemon has gone.
int receive_job() {
  for (;;) {
    char byte = 0;
    iovec part{&byte, 1};
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
    msghdr header{};
    header.msg_iov = &part;
    header.msg_iovlen = 1;
    header.msg_control = control.data();
    header.msg_controllen = control.size();
    auto n = ::recvmsg(daemon_socket, &header, MSG_CMSG_CLOEXEC);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return -1;
    auto* c = CMSG_FIRSTHDR(&header);
    if (c == nullptr || c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS) continue;
    int fd = -1;
    std::memcpy(&fd, CMSG_DATA(c), sizeof fd);
    return fd;
  }
}

bool daemon_has_gone() {
  char byte = 0;
  return ::recv(daemon_socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

/// Waits for a job and does it. `waits` gets a byte as soon as there is one.
[[noreturn]] void serve(int waits, const char* lxcpath) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL); // the daemon starts another pair
  troupe::lxc::rehearse(lxcpath);
  int job = receive_job();
  if (job < 0) ::_exit(0);
  ::prctl(PR_SET_PDEATHSIG, 0);
  if (::write(waits, "j", 1) < 0) ::_exit(1); // this program has ended, and the job is given to the next one
  ::close(waits);
  ::close(daemon_socket);
  ::signal(SIGCHLD, SIG_DFL);
  ::_exit(troupe::lxc::run_job(job));
}

/// Of each child that waits the end of a pipe, which it writes to when it has a job; -1: there is none.
using waiting_children = std::array<int, 3>; // for calls that follow each other closely

void offer_child(waiting_children& all, int& place, const char* lxcpath) {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) < 0) return;
  auto child = ::fork();
  if (child == 0) {
    for (int other : all)
      if (other >= 0) ::close(other);
    ::close(ends[0]);
    serve(ends[1], lxcpath);
  }
  ::close(ends[1]);
  if (child > 0)
    place = ends[0];
  else
    ::close(ends[0]);
}

/// Returns when one fewer waits. False: it ended without a job, as the next one would.
bool await_job(waiting_children& all) {
  std::array<pollfd, std::tuple_size_v<waiting_children>> ends{};
  for (size_t i = 0; i < all.size(); ++i) ends[i] = {all[i], POLLIN, 0};
  if (::poll(ends.data(), ends.size(), -1) < 0) return true;
  bool all_had_jobs = true;
  for (size_t i = 0; i < all.size(); ++i) {
    if (ends[i].revents == 0) continue;
    char byte = 0;
    all_had_jobs &= ::read(all[i], &byte, 1) == 1;
    ::close(std::exchange(all[i], -1));
  }
  return all_had_jobs;
}

} // namespace

int main(int argc, char** argv) {
  using namespace troupe::lxc;
  if (argc == 2 && std::strcmp(argv[1], "--version") == 0) {
    auto text = liblxc_version() + "\n";
    return ::write(STDOUT_FILENO, text.data(), text.size()) < 0 ? 1 : 0;
  }
  if (argc != 2) return 64; // argv[1]: where a warm-up may look, the daemon's lxcpath
  run_from_read_only_mount(argv);
  // liblxc would run newuidmap and newgidmap, which insist on /etc/subuid; without them it writes the maps itself.
  ::clearenv();
  ::setenv("PATH", "/nonexistent", 1);
  ::prctl(PR_SET_NAME, "troupe-lxc", 0, 0, 0);
  struct sigaction reap_by_kernel {};
  reap_by_kernel.sa_handler = SIG_IGN;
  ::sigaction(SIGCHLD, &reap_by_kernel, nullptr);
  ::signal(SIGPIPE, SIG_IGN);
  warm_up(argv[1]);
  waiting_children waiting;
  waiting.fill(-1);
  while (!daemon_has_gone()) {
    for (int& place : waiting)
      if (place < 0) offer_child(waiting, place, argv[1]);
    if (waiting == waiting_children{-1, -1, -1}) {
      if (int job = receive_job(); job >= 0) ::close(job); // which shows as a closed socket without an answer
    } else if (!await_job(waiting)) {
      return 1; // the daemon starts this program anew with its next job, instead of a loop of children that crash
    }
  }
  return 0;
}
