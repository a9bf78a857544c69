#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <arpa/inet.h>
#include <cerrno>
#include <sys/socket.h>

// What the probes of containers and the agent of VMs have in common.
namespace troupe {

inline constexpr size_t probe_reply_max = 256;

/// A non-blocking socket in the calling thread's network, which becomes writable when its connection is decided.
inline outcome<unique_fd> begin_probe(const std::string& address, uint16_t port) {
  sockaddr_in four{.sin_family = AF_INET, .sin_port = htons(port)};
  sockaddr_in6 six{.sin6_family = AF_INET6, .sin6_port = htons(port)};
  bool is_four = ::inet_pton(AF_INET, address.c_str(), &four.sin_addr) == 1;
  if (!is_four && ::inet_pton(AF_INET6, address.c_str(), &six.sin6_addr) != 1)
    return fail(fault::invalid, "The address of a probe must be an IP address");
  unique_fd socket{::socket(is_four ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  const auto* to = is_four ? reinterpret_cast<sockaddr*>(&four) : reinterpret_cast<sockaddr*>(&six);
  if (socket && (::connect(socket.get(), to, is_four ? sizeof four : sizeof six) == 0 || errno == EINPROGRESS))
    return socket;
  return fail_errno(errno, "Cannot connect");
}

/// For a socket that has become writable. The request fits into its empty buffer.
inline outcome<void> send_probe(int socket, const std::string& request) {
  int problem = 0;
  socklen_t size = sizeof problem;
  ::getsockopt(socket, SOL_SOCKET, SO_ERROR, &problem, &size);
  if (problem != 0) return fail_errno(problem, "Cannot connect");
  if (request.empty() || ::send(socket, request.data(), request.size(), MSG_NOSIGNAL) == std::ssize(request)) return {};
  return fail_errno(errno, "Cannot send the request");
}

/// Appends what has arrived. False: the first line is not complete yet.
inline bool read_probe_reply(int socket, std::string& reply) {
  while (reply.size() < probe_reply_max && reply.find('\n') == std::string::npos) {
    char part[16 << 10]; // all of a short reply, because unread bytes make the close a reset
    auto size = ::read(socket, part, sizeof part);
    if (size <= 0) return size == 0 || errno != EAGAIN;
    reply.append(part, std::min<size_t>(size, probe_reply_max));
  }
  return true;
}

inline tl::unexpected<error> probe_timed_out() { return fail(fault::timed_out, "No reply in time"); }

} // namespace troupe
