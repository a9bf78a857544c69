#pragma once

#include "cli/web/client_stream.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

/// A connection between `cluster form` and `cluster join --wait`: JSON objects, one a line, in TLS 1.3 with the
/// passphrase as its pre-shared key. Nothing is sent or received unless both ends know it.
///
/// The waiting server says {id, name}. The caller then hangs up, or sends one of these:
///   {token, [server_address, member_config]}, and gets {error}, which is empty if the server has joined;
///   {inventory: [DISK], host}, and gets {inventory, address} or {error}.
class passphrase_channel {
public:
  /// For an end that has nothing to do but answer.
  static constexpr std::chrono::seconds short_wait{5};

  /// `socket` is connected and does not block. The handshake is part of the first call.
  static outcome<passphrase_channel> open(unique_fd socket, client_stream::side ours, const std::string& passphrase,
                                          const interrupt& stop);

  outcome<void> send(const nlohmann::json& message);
  outcome<nlohmann::json> receive(std::chrono::seconds patience);

private:
  passphrase_channel(std::unique_ptr<std::string> key, client_stream stream)
      : key_{std::move(key)}, stream_{std::move(stream)} {}

  std::unique_ptr<std::string> key_; // OpenSSL has its address
  client_stream stream_;
};

} // namespace troupe
