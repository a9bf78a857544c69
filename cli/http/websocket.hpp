#pragma once

#include "cli/http/http_client.hpp"

#include <string_view>

struct wslay_event_context;

namespace troupe {

struct websocket_callbacks;

/// The client's side of one websocket. Only opening it waits for anything.
class websocket {
public:
  enum class frame { text, binary };
  /// Gets each message as it comes. A binary message may come in several pieces.
  using taker = std::function<void(frame, std::string_view)>;

  static outcome<std::unique_ptr<websocket>> open(const http_client& http, const std::string& target, taker take);
  ~websocket();
  websocket(const websocket&) = delete;
  websocket& operator=(const websocket&) = delete;

  int fd() const noexcept { return stream_->fd(); }
  /// What to poll for; 0: it has ended.
  short wants() const;
  /// True if `work` has something to do without any poll.
  bool is_ready() const { return !unread_.empty() || stream_->holds_input(); }
  /// Reads and writes what is possible now. False: the connection is gone, or was closed in order.
  bool work();

  void send(frame kind, std::string_view bytes);
  /// Says farewell; what was sent before still goes out.
  void close();
  /// Bytes that wait to be written.
  size_t queued() const;

private:
  websocket(std::unique_ptr<connection> stream, std::string early, taker take);

  friend struct websocket_callbacks; // of wslay
  std::unique_ptr<connection> stream_;
  std::string input_;       // at first, what has arrived together with the handshake
  std::string_view unread_; // its part that wslay has not taken
  std::string head_;        // of the next frame, while it is incomplete
  uint64_t frame_left_ = 0; // of the present frame's payload
  bool is_direct_ = false;  // that payload goes to `take_`, not to wslay
  taker take_;
  wslay_event_context* context_ = nullptr;
};

} // namespace troupe
