#include "cli/http/connection.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/http/tls_connection.hpp"

#include <cerrno>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

namespace troupe {
namespace {

class local_connection final : public connection {
public:
  explicit local_connection(unique_fd socket) : socket_{std::move(socket)} {}

  int fd() const noexcept override { return socket_.get(); }
  bool holds_input() override { return false; }
  arrived look() override {
    char peek;
    auto got = ::recv(fd(), &peek, 1, MSG_PEEK | MSG_DONTWAIT);
    if (got > 0) return arrived::bytes;
    return got < 0 && (errno == EAGAIN || errno == EINTR) ? arrived::nothing : arrived::end;
  }
  ssize_t receive(void* into, size_t size) override { return ::recv(fd(), into, size, MSG_DONTWAIT); }
  ssize_t send(const void* from, size_t size) override { return ::send(fd(), from, size, MSG_DONTWAIT | MSG_NOSIGNAL); }

private:
  unique_fd socket_;
};

outcome<std::unique_ptr<connection>> connect_here(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path)
    return fail(fault::invalid, "The socket path " + path + " is longer than the kernel allows");
  path.copy(address.sun_path, path.size());
  unique_fd socket{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  if (!socket) return fail_errno(errno, "Cannot create a socket");
  if (::connect(socket.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0)
    return plain_connection(std::move(socket));
  int number = errno;
  if (number == ECONNREFUSED)
    return fail(fault::wrong_state, "The daemon is not running: no process listens on " + path);
  if (number == ENOENT) return fail(fault::not_found, "The daemon is not running: there is no " + path);
  return fail_errno(number, "Cannot connect to " + path);
}

} // namespace

std::unique_ptr<connection> plain_connection(unique_fd socket) {
  return std::make_unique<local_connection>(std::move(socket));
}

std::string endpoint::text() const {
  if (!socket.empty()) return socket;
  bool v6 = host.find(':') != std::string::npos;
  return "https://" + (v6 ? "[" + host + "]" : host) + ":" + port;
}

outcome<std::unique_ptr<connection>> connect_to(const endpoint& where, const interrupt* stop) {
  return where.socket.empty() ? connect_by_tls(where, stop) : connect_here(where.socket);
}

outcome<bool> wait_for(connection& with, short events, int timeout_ms, const interrupt* stop) {
  if ((events & POLLIN) && with.holds_input()) return true;
  return wait_for(with.fd(), events, timeout_ms, stop);
}

} // namespace troupe
