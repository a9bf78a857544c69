#pragma once

#include "actors/events/subscription.hpp"
#include "gateway/http/http_server.hpp"
#include "messages/json_text.hpp"

#include <atomic>
#include <memory>

namespace troupe {

/// One websocket on the event log. Credits follow the socket's queue: a client that reads slowly lags, and costs at
/// most one window of events. Made before its socket; `begin` joins the two.
class event_session : public std::enable_shared_from_this<event_session> {
public:
  /// How many events can wait in memory for a client that does not read.
  static constexpr uint32_t usual_window = 1024, tenant_window = 32;

  enum class dialect : uint8_t {
    lxd,    // what stock clients know: events only
    cursors // also snapshot, marker, bookmark, gap and error frames; every frame that moves the cursor carries it
  };
  /// `position`: the text of a first frame of that type.
  explicit event_session(dialect speaks, std::optional<std::string> position = {})
      : speaks_{speaks}, position_{std::move(position)} {}

  /// Adds the old and new values that this client may see. Before the first delivery.
  void show_changes_if(std::function<bool(schema::Event::Reader)> may_see) { may_see_changes_ = std::move(may_see); }

  /// They go into the first bookmark or marker, which clients of any release accept. Before the first delivery.
  void report(std::vector<std::string> warnings) { warnings_ = std::move(warnings); }
  /// For open_subscription. Any thread; one call at a time.
  void deliver(const delivery& what);
  void ended(const error& why);

  /// On the loop's thread. The socket keeps the subscription, and with it this, until it closes.
  void begin(std::shared_ptr<websocket> socket, const subscription_ptr& events, uint32_t window = usual_window);

private:
  void send(std::string text);
  void send(std::shared_ptr<const std::string> text);
  void top_up(uint32_t least);
  outcome<void> hear(const std::string& text);
  std::string position_frame(const delivery& what);

  dialect speaks_;
  const std::optional<std::string> position_;
  std::function<bool(schema::Event::Reader)> may_see_changes_;
  std::vector<std::string> warnings_;
  std::weak_ptr<websocket> socket_;
  std::weak_ptr<subscription> events_;
  std::atomic<uint32_t> owed_{0}; // credits used and not granted again
  uint32_t window_ = usual_window;
};

/// Of a number of seconds, up to one day. `name`: for the error.
outcome<uint32_t> milliseconds_of(const nlohmann::json& seconds, const std::string& name);

} // namespace troupe
