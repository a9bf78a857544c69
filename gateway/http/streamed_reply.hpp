#pragma once

#include "gateway/http/http_server.hpp"

namespace troupe {

/// Sends a reply while its body is produced, and never waits for the client: the bytes that a slow client has not taken
/// stay in memory. The producer can therefore hold a read view. If the object is destroyed before `finish`, the
/// connection is reset.
class streamed_reply {
public:
  /// Sends the head and the body that `start` has so far.
  static outcome<streamed_reply> open(const responder& to, http_response start);

  /// False: the client has gone.
  bool write(std::string_view bytes);
  void finish() &&;

private:
  streamed_reply(unique_fd socket, std::shared_ptr<std::string> rest)
      : socket_{std::move(socket)}, rest_{std::move(rest)} {}

  unique_fd socket_;
  std::shared_ptr<std::string> rest_; // the last part of the body; the sender reads it once the socket is closed
  std::string unsent_;
  size_t taken_ = 0; // of `unsent_`
};

} // namespace troupe
