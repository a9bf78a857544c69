#pragma once

#include "gateway/http/http_server.hpp"
#include "gateway/http/tls_dial.hpp"
#include "messages/envelope.hpp"
#include "runtime/loop.hpp"

namespace troupe {

class snapshot;

/// An operation of another server, as its client names it to us.
struct remote_operation {
  std::string host, port;   // a name or an address
  std::string path;         // /1.0/operations/ID
  std::string certificate;  // DER: who does not show exactly this one is not the server that was meant
  bool public_only = false; // the daemon connects to none of its own, private or link-local addresses
};
/// `url` is https://HOST[:PORT]/1.0/operations/ID and nothing more; `pem` the certificate. fault::invalid.
outcome<remote_operation> read_remote(std::string_view url, std::string_view pem);
/// Applies the project's rule for image servers to a server that a client has named. The addresses of the cluster's
/// members stay allowed, because clients copy between members through them.
void restrict_to_project(remote_operation& where, const snapshot& records, const principal& who,
                         const std::string& project);

/// Connects to the websockets of other servers' operations: TLS 1.3, their certificate pinned, no redirect followed.
class websocket_dialer {
public:
  explicit websocket_dialer(loop& on);

  /// Blocks for 10 seconds at most. What went wrong is told in one sentence whatever it was: who makes us connect shall
  /// not learn what else listens in our network.
  outcome<std::shared_ptr<websocket>> dial(const remote_operation& where, const std::string& secret);

private:
  loop& on_;
  dial_context context_;
  std::shared_ptr<const tls_identity> client_;
};

} // namespace troupe
