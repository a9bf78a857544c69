#pragma once

#include "cli/http/websocket.hpp"
#include "cli/takeover/old_server.hpp"

#include <mutex>
#include <thread>

namespace troupe {

/// Follows the old server's lifecycle events. The inventory lacks a change that the server accepts while it is read, or
/// afterwards.
class change_watch {
public:
  static outcome<std::unique_ptr<change_watch>> start(const old_server& old);
  ~change_watch();
  change_watch(const change_watch&) = delete;
  change_watch& operator=(const change_watch&) = delete;

  /// Fails if something has changed since the start. Unless the server `has_stopped`, it also fails if the event stream
  /// has ended.
  outcome<void> require_no_change(bool has_stopped);

private:
  explicit change_watch(std::string title) : title_{std::move(title)} {}
  void take(std::string_view event);
  short receive();

  const std::string title_;
  std::mutex lock_;
  std::unique_ptr<websocket> events_;
  bool is_open_ = true;
  std::string first_change_;
  unique_fd ended_;
  std::thread reader_; // the server closes a stream that does not answer its pings
};

} // namespace troupe
