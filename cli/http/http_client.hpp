#pragma once

#include "cli/http/connection.hpp"
#include "messages/percent.hpp"
#include "messages/unique_fd.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace troupe {

struct http_reply {
  int status = 0;
  std::map<std::string, std::string, std::less<>> headers; // names in lower case
  std::string body;
};

/// Part of a body that is streamed: bytes, or a whole file (read from its start, never held in memory).
struct body_file {
  int fd = -1;
  uint64_t size = 0;
};
using body_piece = std::variant<std::string, body_file>;

/// Gets the body of a reply as it comes, in order; an error ends the call.
using body_taker = std::function<outcome<void>(std::string_view content_type, std::string_view bytes)>;

struct http_call {
  std::string method = "GET";
  std::string target; // path and query, already encoded
  std::vector<std::pair<std::string, std::string>> headers = {};
  std::vector<body_piece> body = {};
  std::function<void(uint64_t sent, uint64_t total)> progress = {};
  int timeout_ms = -1;   // without any byte from the server; -1: wait for ever
  body_taker taker = {}; // of a reply with status 200, whose body is not kept then
  std::function<outcome<void>(const http_reply&)> on_head = {}; // gets it before the taker gets anything
};

/// HTTP/1.1, blocking. One thread at a time. On this host each call has a connection of its own; elsewhere, where that
/// takes a while, the last one is used again, also by copies of the client.
class http_client {
public:
  /// `stop` may be null and must outlive the client.
  explicit http_client(endpoint where, const interrupt* stop = nullptr) : where_{std::move(where)}, stop_{stop} {}
  explicit http_client(std::string socket_path, const interrupt* stop = nullptr)
      : http_client{endpoint{std::move(socket_path)}, stop} {}

  const endpoint& where() const noexcept { return where_; }
  const interrupt* stop() const noexcept { return stop_; }

  outcome<std::unique_ptr<connection>> connect() const { return connect_to(where_, stop_); }
  outcome<http_reply> send(const http_call& call) const;

  /// The connection after an upgrade to the protocol, and what had already arrived after it.
  struct upgraded {
    std::unique_ptr<connection> stream;
    std::string first_bytes;
  };
  outcome<upgraded> upgrade(const std::string& target, const std::string& protocol = "websocket") const;

private:
  outcome<http_reply> send_once(const http_call& call) const;
  outcome<http_reply> send_by(std::unique_ptr<connection> stream, const http_call& call, bool& unheard) const;

  endpoint where_;
  const interrupt* stop_;
  std::shared_ptr<std::unique_ptr<connection>> idle_ = std::make_shared<std::unique_ptr<connection>>();
};

} // namespace troupe
