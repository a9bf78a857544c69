#pragma once

#include <memory>
#include <string>

namespace troupe {

struct services;
class tls_listeners;

/// The connections on which somebody was let in by a cookie, by their peers' addresses. The handshake does not tell
/// whose they are, and they have to be cut with his trust all the same. Any thread, except where said.
class cookie_connections {
public:
  cookie_connections(services& with, tls_listeners& listeners);

  void note(const std::string& user, const std::string& address);
  /// Not on the loop's thread.
  void cut(const std::string& user);

private:
  struct data;
  std::shared_ptr<data> data_;
};

} // namespace troupe
