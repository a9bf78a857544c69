#include "backends/instance/lxc/lxc_probe.hpp"

#include "backends/instance/probe_socket.hpp"
#include "messages/try.hpp"

#include <chrono>
#include <fcntl.h>
#include <future>
#include <poll.h>
#include <sched.h>
#include <sys/stat.h>

namespace troupe::lxc {
namespace {

// On a thread that ends inside. The comparison keeps a probe off the host, if the process ID has been reused.
outcome<unique_fd> begin_probe_inside(pid_t leader, const network_probe& probe) {
  unique_fd space{::open(("/proc/" + std::to_string(leader) + "/ns/net").c_str(), O_RDONLY | O_CLOEXEC)};
  struct stat its {
  }, own{};
  if (!space || ::fstat(space.get(), &its) != 0 || ::stat("/proc/self/ns/net", &own) != 0)
    return fail_errno(errno, "Cannot open the instance's network");
  if (its.st_ino == own.st_ino) return fail(fault::unsupported, "The instance has no network of its own");
  if (::setns(space.get(), CLONE_NEWNET) != 0) return fail_errno(errno, "Cannot enter the instance's network");
  return begin_probe(probe.address, probe.port);
}

} // namespace

outcome<std::string> probe_from(pid_t leader, const network_probe& probe) {
  auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds{probe.seconds};
  auto socket = TRY(std::async(std::launch::async, begin_probe_inside, leader, probe).get());
  auto await = [&](short events) -> outcome<void> {
    auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()).count();
    pollfd ready{socket.get(), events, 0};
    return left > 0 && ::poll(&ready, 1, static_cast<int>(left)) > 0 ? outcome<void>{} : probe_timed_out();
  };
  TRY(await(POLLOUT));
  TRY(send_probe(socket.get(), probe.request));
  std::string reply;
  while (!probe.request.empty() && !read_probe_reply(socket.get(), reply)) TRY(await(POLLIN));
  return reply;
}

} // namespace troupe::lxc
