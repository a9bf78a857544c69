#include "cli/web/crowd.hpp"

#include "cli/base/interrupt.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <list>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <system_error>
#include <thread>

namespace troupe {
namespace {

constexpr size_t clients_max = 400; // each has two descriptors, and a process 1024

/// The threads of those who are connected.
class crowd {
public:
  crowd() : left_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)} {}
  ~crowd() {
    for (auto& each : members_) each.thread.join();
  }

  /// Waits for a place; fails when `stop` fires.
  outcome<void> make_room(const interrupt& stop) {
    for (;;) {
      members_.remove_if([](member& each) { return each.has_ended && (each.thread.join(), true); });
      if (members_.size() < clients_max) return {};
      if (auto ended = stop.wait(left_.get(), POLLIN); !ended) return tl::unexpected{ended.error()};
      eventfd_t count;
      ::eventfd_read(left_.get(), &count);
    }
  }

  template <class Work>
  void add(Work work) {
    auto& added = members_.emplace_back();
    try {
      added.thread = std::thread{[this, &added, work = std::move(work)]() mutable {
        work();
        added.has_ended = true;
        ::eventfd_write(left_.get(), 1);
      }};
    } catch (const std::system_error&) { // the system has no thread left: the client is hung up on
      members_.pop_back();
    }
  }

private:
  struct member {
    std::thread thread = {};
    std::atomic<bool> has_ended = false;
  };

  unique_fd left_; // readable: somebody has left
  std::list<member> members_;
};

/// One at which somebody waits to be accepted; -1: `stop` has fired.
int next_knock(const std::vector<int>& sockets, const interrupt& stop) {
  std::vector<pollfd> watched{{stop.fd(), POLLIN, 0}};
  for (int socket : sockets) watched.push_back({socket, POLLIN, 0});
  while (::poll(watched.data(), watched.size(), -1) < 0)
    if (errno != EINTR) return -1;
  auto ready = std::ranges::find_if(watched, [](auto& each) { return each.revents != 0; });
  return ready == watched.begin() ? -1 : ready->fd;
}

} // namespace

void serve_clients(const std::vector<int>& sockets, const interrupt& stop,
                   const std::function<void(unique_fd)>& serve) {
  crowd clients;
  while (clients.make_room(stop)) {
    int door = next_knock(sockets, stop);
    if (door < 0) return;
    unique_fd socket{::accept4(door, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
    if (!socket) { // gone already, or the system is short of something: then it takes a moment
      constexpr int moment_ms = 100;
      if (errno != EAGAIN && errno != ECONNABORTED && !stop.wait(-1, 0, moment_ms)) return;
      continue;
    }
    clients.add([socket = std::move(socket), &serve]() mutable { serve(std::move(socket)); });
  }
}

} // namespace troupe
