#include "actors/networks/port_probe.hpp"

#include "messages/unique_fd.hpp"
#include "net/packet.hpp"
#include "net/socket_address.hpp"

#include <algorithm>
#include <cerrno>
#include <sys/epoll.h>

namespace troupe {
namespace {

struct probe_round : std::enable_shared_from_this<probe_round> {
  std::function<void(std::vector<port_state>)> then;
  std::vector<port_state> states; // as they are if nothing more happens
  std::vector<unique_fd> sockets;
  unique_fd events{::epoll_create1(EPOLL_CLOEXEC)};
  size_t waiting = 0;
  loop::handle_ptr readable, timer, last_timer;

  void start(const probed_port& it) {
    bool tcp = it.protocol == IPPROTO_TCP;
    auto& socket = sockets.emplace_back(
        ::socket(it.address.family, (tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    auto& state = states.emplace_back(port_state::unknown);
    if (!socket) return;
    int on = 1;
    ::setsockopt(socket.get(), SOL_SOCKET, SO_MARK, &probe_mark, sizeof probe_mark);
    if (!tcp && it.address.family == AF_INET) ::setsockopt(socket.get(), IPPROTO_IP, IP_RECVERR, &on, sizeof on);
    if (!tcp && it.address.family == AF_INET6) ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_RECVERR, &on, sizeof on);
    ip_socket_address to{it.address, it.port};
    bool sent = (::connect(socket.get(), to.raw(), to.size) == 0 || errno == EINPROGRESS) &&
                (tcp || ::send(socket.get(), "", 0, 0) == 0);
    state = sent && !tcp ? port_state::open : port_state::closed;
    if (!sent) return;
    epoll_event wanted{(tcp ? EPOLLOUT : EPOLLIN) | EPOLLONESHOT, {.u64 = sockets.size() - 1}};
    if (::epoll_ctl(events.get(), EPOLL_CTL_ADD, socket.get(), &wanted) == 0)
      ++waiting;
    else
      state = port_state::unknown;
  }

  void read() {
    for (epoll_event ready{}; ::epoll_wait(events.get(), &ready, 1, 0) == 1; --waiting) {
      states[ready.data.u64] = (ready.events & EPOLLERR) != 0 ? port_state::closed : port_state::open;
      sockets[ready.data.u64].reset();
    }
    if (waiting == 0) finish();
  }

  // ARP and NDP take three seconds to find that no host has an address. Until then, silence says nothing.
  void time_out(loop& io, std::chrono::milliseconds waited) {
    constexpr std::chrono::milliseconds resolution_time{3500};
    for (size_t i = 0; i < sockets.size(); ++i)
      if (states[i] != port_state::open) sockets[i].reset();
    waiting = std::ranges::count_if(sockets, [](auto& one) { return static_cast<bool>(one); });
    if (waiting == 0 || waited >= resolution_time) return finish();
    last_timer = io.after(resolution_time - waited, [round = shared_from_this()] { round->finish(); });
  }

  // The timer holds the round.
  void finish() {
    auto alive = shared_from_this();
    readable.reset();
    timer.reset();
    last_timer.reset();
    then(std::move(states));
  }
};

} // namespace

void probe_ports(loop& io, std::vector<probed_port> ports, std::chrono::milliseconds timeout,
                 std::function<void(std::vector<port_state>)> then) {
  io.post([&io, ports = std::move(ports), timeout, then = std::move(then)] {
    auto round = std::make_shared<probe_round>();
    round->then = then;
    for (auto& port : ports) round->start(port);
    if (round->waiting == 0) return round->finish();
    round->timer = io.after(timeout, [round, &io, timeout] { round->time_out(io, timeout); });
    round->readable = io.watch_readable(round->events.get(), [raw = round.get()] { raw->read(); });
  });
}

} // namespace troupe
