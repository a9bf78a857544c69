#include "backends/instance/agent/guest/observation.hpp"

#include "backends/instance/probe_socket.hpp"

#include <fcntl.h>
#include <linux/rtnetlink.h>

namespace troupe::guest {
namespace {

using probe_result = outcome<std::string>;
using fd_observer = kj::UnixEventPort::FdObserver;

kj::Promise<probe_result> await_probe_reply(fd_observer& observer, int socket, std::string reply) {
  if (read_probe_reply(socket, reply)) return probe_result{reply};
  return observer.whenBecomesReadable().then(
      [&observer, socket, reply] { return await_probe_reply(observer, socket, reply); });
}

unique_fd open_address_events() {
  unique_fd socket{::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE)};
  sockaddr_nl groups{AF_NETLINK, 0, 0, RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR};
  if (::bind(socket.get(), reinterpret_cast<sockaddr*>(&groups), sizeof groups) != 0) socket.reset();
  return socket;
}

} // namespace

kj::Promise<probe_result> run_probe(kj::UnixEventPort& port, const network_probe& probe) {
  auto socket = begin_probe(probe.address, probe.port);
  if (!socket) return probe_result{tl::unexpected{socket.error()}};
  auto observer = kj::heap<fd_observer>(port, socket->get(), fd_observer::OBSERVE_READ_WRITE);
  auto reply = observer->whenBecomesWritable().then(
      [&ready = *observer, fd = socket->get(), request = probe.request]() -> kj::Promise<probe_result> {
        auto sent = send_probe(fd, request).map([] { return std::string{}; });
        if (!sent || request.empty()) return sent;
        return await_probe_reply(ready, fd, "");
      });
  auto late =
      port.getTimer().afterDelay(probe.seconds * kj::SECONDS).then([] { return probe_result{probe_timed_out()}; });
  return reply.exclusiveJoin(kj::mv(late)).attach(kj::mv(observer)).attach(std::move(*socket));
}

change_watch::change_watch(kj::UnixEventPort& port)
    : addresses_{port, open_address_events()}, log_{port,
                                                    unique_fd{::open("/dev/kmsg", O_RDONLY | O_NONBLOCK | O_CLOEXEC)}},
      address_task_{follow(addresses_, "").eagerlyEvaluate(nullptr)},
      log_task_{follow(log_, "Killed process").eagerlyEvaluate(nullptr)} {}

// ENOBUFS and EPIPE mean that messages were lost.
kj::Promise<void> change_watch::follow(loop_fd& from, std::string_view wanted) {
  char message[8192];
  ssize_t size = 0;
  while ((size = ::read(from.get(), message, sizeof message)) > 0 || (size < 0 && (errno == ENOBUFS || errno == EPIPE)))
    has_changed_ |= size < 0 || std::string_view(message, size).find(wanted) != std::string_view::npos;
  if (size == 0 || errno != EAGAIN) return kj::READY_NOW;
  if (waiter_ && waiter_->isWaiting() && std::exchange(has_changed_, false)) waiter_->fulfill();
  return from.when_readable().then([this, &from, wanted] { return follow(from, wanted); });
}

kj::Promise<void> change_watch::next() {
  auto way = kj::newPromiseAndFulfiller<void>();
  waiter_ = kj::mv(way.fulfiller);
  if (std::exchange(has_changed_, false)) waiter_->fulfill();
  return kj::mv(way.promise);
}

} // namespace troupe::guest
