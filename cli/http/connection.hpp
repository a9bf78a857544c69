#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <memory>
#include <string>
#include <sys/types.h>

namespace troupe {

class interrupt;
class token_source;

/// Where a server is: at a unix socket here, or at an HTTPS address.
struct endpoint {
  std::string socket; // path; empty: HTTPS
  std::string host = {}, port = {};
  std::string remote = {};             // what the user calls it, for errors
  std::string server_certificate = {}; // PEM file of the only one it may have; empty: this host's authorities judge
  std::string client_certificate = {}, client_key = {}; // PEM files; empty: we show none
  bool any_certificate = false;                         // only to look at it
  std::shared_ptr<token_source> tokens = {};            // of the Authorization header; null: there is none

  /// "/var/lib/troupe/unix.socket" or "https://10.0.0.5:8443".
  std::string text() const;
};

/// Bytes to and from a server. No call blocks; who waits polls `fd`, but asks `holds_input` first.
class connection {
public:
  virtual ~connection() = default;

  virtual int fd() const noexcept = 0;
  /// True if bytes have arrived that poll would not tell of.
  virtual bool holds_input() = 0;
  /// What waits to be received, and stays there.
  enum class arrived { nothing, bytes, end };
  virtual arrived look() = 0;
  /// Like recv and send: 0 is the end, -1 an errno, EAGAIN if it would have to wait.
  virtual ssize_t receive(void* into, size_t size) = 0;
  virtual ssize_t send(const void* from, size_t size) = 0;
};

/// A connection without TLS over this socket.
std::unique_ptr<connection> plain_connection(unique_fd socket);

/// not_found: nobody has made the socket; wrong_state: nobody listens; else another code. `stop` may be null.
outcome<std::unique_ptr<connection>> connect_to(const endpoint& where, const interrupt* stop);

/// Like wait_for of interrupt.hpp, with regard to what the connection holds.
outcome<bool> wait_for(connection& with, short events, int timeout_ms, const interrupt* stop);

} // namespace troupe
