#include "cli/http/tunnel.hpp"

#include "cli/base/interrupt.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"

#include <algorithm>
#include <cerrno>
#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

/// The handshake with a proxy. It reads no more than it is asked for, because the server's bytes follow.
class proxy_socket {
public:
  proxy_socket(int fd, const interrupt* stop) : fd_{fd}, stop_{stop} {}

  outcome<void> write(std::string_view bytes) const {
    while (!bytes.empty()) {
      TRY(wait(POLLOUT));
      auto put = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (put < 0 && errno != EAGAIN && errno != EINTR) return fail_errno(errno, "cannot write to it");
      if (put > 0) bytes.remove_prefix(static_cast<size_t>(put));
    }
    return {};
  }

  outcome<std::string> read(size_t size) const {
    std::string out(size, '\0');
    for (size_t have = 0; have < size;) {
      TRY(wait(POLLIN));
      auto got = ::recv(fd_, out.data() + have, size - have, 0);
      if (got == 0) return fail(fault::backend_failed, "it closed the connection");
      if (got < 0 && errno != EAGAIN && errno != EINTR) return fail_errno(errno, "cannot read from it");
      if (got > 0) have += static_cast<size_t>(got);
    }
    return out;
  }

  outcome<std::string> ask(std::string_view request, size_t answer_size) const {
    return write(request).and_then([&] { return read(answer_size); });
  }

private:
  outcome<void> wait(short events) const {
    constexpr int answer_ms_max = 30'000;
    auto ready = TRY(wait_for(fd_, events, answer_ms_max, stop_));
    if (!ready) return fail(fault::timed_out, "it does not answer");
    return {};
  }

  int fd_;
  const interrupt* stop_;
};

/// RFC 9110, section 9.3.6.
outcome<void> http_tunnel(const proxy_socket& with, const proxy_server& proxy, const endpoint& to) {
  constexpr size_t head_max = 64 << 10;
  auto authority = to.text().substr(sizeof "https://" - 1);
  auto request = "CONNECT " + authority + " HTTP/1.1\r\nHost: " + authority + "\r\n";
  if (!proxy.user.empty())
    request += "Proxy-Authorization: Basic " + to_base64(proxy.user + ":" + proxy.password) + "\r\n";
  auto head = TRY(with.ask(request + "\r\n", sizeof "HTTP/" - 1));
  if (head != "HTTP/") return fail(fault::backend_failed, "its response is not HTTP");
  while (!head.ends_with("\r\n\r\n") && !head.ends_with("\n\n")) {
    if (head.size() > head_max) return fail(fault::backend_failed, "its response is too long");
    auto next = TRY(with.read(1));
    head += next;
  }
  auto line = head.substr(0, head.find_first_of("\r\n"));
  auto status = line.substr(line.find(' ') + 1);
  if (status.starts_with('2')) return {};
  return fail(fault::wrong_state, "it answered \"" + status + "\"");
}

constexpr size_t socks_field_max = 255;

std::string with_length(const std::string& text) { return static_cast<char>(text.size()) + text; }

/// RFC 1928, section 3, and RFC 1929.
outcome<void> socks_login(const proxy_socket& with, const proxy_server& proxy) {
  constexpr char no_login = 0, by_password = 2;
  auto chosen = with.ask(proxy.user.empty() ? std::string{5, 1, 0} : std::string{5, 2, 0, 2}, 2);
  if (!chosen) return tl::unexpected{chosen.error()};
  if ((*chosen)[0] != 5) return fail(fault::backend_failed, "its response is not SOCKS5");
  if ((*chosen)[1] == no_login) return {};
  if ((*chosen)[1] != by_password) return fail(fault::wrong_state, "it requires authentication");
  auto verdict = TRY(with.ask("\1" + with_length(proxy.user) + with_length(proxy.password), 2));
  if (verdict[1] != 0) return fail(fault::wrong_state, "it refused the user name or password");
  return {};
}

/// RFC 1928, sections 4 to 6.
outcome<void> socks_tunnel(const proxy_socket& with, const proxy_server& proxy, const endpoint& to) {
  if (std::max({proxy.user.size(), proxy.password.size(), to.host.size()}) > socks_field_max)
    return fail(fault::invalid, "SOCKS5 allows at most 255 bytes for the host, the user name and the password");
  TRY(socks_login(with, proxy));
  auto port = std::strtoul(to.port.c_str(), nullptr, 10);
  auto request =
      std::string{5, 1, 0, 3} + with_length(to.host) + static_cast<char>(port >> 8) + static_cast<char>(port & 255);
  auto reply = with.ask(request, 5); // with the first byte of the address that the proxy has bound
  if (!reply) return tl::unexpected{reply.error()};
  if (auto code = static_cast<unsigned char>((*reply)[1]); code != 0)
    return fail(fault::wrong_state, "it answered with SOCKS5 error " + std::to_string(code));
  constexpr char ipv4 = 1, ipv6 = 4;
  auto type = (*reply)[3];
  size_t address_left = type == ipv4 ? 3 : type == ipv6 ? 15 : static_cast<unsigned char>((*reply)[4]);
  return with.read(address_left + 2).map([](auto&&) {});
}

} // namespace

outcome<void> open_tunnel(int socket, const proxy_server& proxy, const endpoint& to, const interrupt* stop) {
  proxy_socket with{socket, stop};
  return proxy.socks ? socks_tunnel(with, proxy, to) : http_tunnel(with, proxy, to);
}

} // namespace troupe
