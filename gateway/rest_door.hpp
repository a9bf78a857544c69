#pragma once

#include "actors/messaging/services.hpp"
#include "gateway/http/http_server.hpp"
#include "gateway/trust/tls_listeners.hpp"

#include <memory>
#include <string>

namespace troupe {

struct door_context;
class local_api;
class transfers;

/// LXD's REST API on a unix socket and, where the configuration says so, on HTTPS: routes, principals, limits. A
/// handler turns a request into a message and a reply into JSON.
class rest_door {
public:
  rest_door(services& with, tls_listeners& listeners, transfers& moves);
  ~rest_door();
  /// Takes over what goes on from the daemon before, and has the listeners of the network let clients in.
  void open(local_api& api);
  /// Once it is open, and all other doors are: who gets an answer here may rely on them.
  outcome<void> listen(const std::string& unix_socket);
  /// Each peer of this socket is restricted to its own project.
  outcome<void> listen_for_users(const std::string& unix_socket);
  void stop_listening();
  /// Ends all connections and streams. Requests that are on blocking threads by then still use the context.
  void close();

  /// What runs for requests of this door; other doors share it. As long as this object lives.
  door_context& context();

  /// Somebody was let in, here or at another door, by what is worth nothing from then on (seconds since 1970): what he
  /// has open is cut then. Once it listens; any thread.
  void trusts(const std::string& user, int64_t until);

private:
  struct data;
  std::unique_ptr<data> data_;
};

} // namespace troupe
