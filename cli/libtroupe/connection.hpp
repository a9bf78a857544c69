#pragma once

#include <troupe/client.hpp>

#include <deque>
#include <kj/debug.h>
#include <optional>

namespace troupe {

struct bus_client::data {
  using door = std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(kj::AsyncIoProvider&)>;

  /// One connection.
  struct session {
    explicit session(kj::Own<kj::AsyncIoStream> to);
    kj::Own<kj::AsyncIoStream> stream;
    capnp::TwoPartyClient rpc;
    bool lost = false;
    std::optional<bus::Bus::Client> root;
    kj::Promise<void> over;
  };

  explicit data(door to);
  bus::Bus::Client bus();
  bus::Bus::Client root();
  kj::Promise<void> connect_again();

  kj::AsyncIoContext io = kj::setupAsyncIo();
  door connect;
  std::string token;
  kj::Own<session> now;
  bool connecting = false;
  std::optional<kj::ForkedPromise<void>> coming;
  kj::Promise<void> retired = kj::READY_NOW;
  size_t address_count = 1;
  bool was_served = false; // a daemon that answered once will do so again; one that never did may not trust us
};

/// Whether a subscription that ended with this is worth another try: the daemon, or its event log, is being restarted.
inline bool is_passing(const kj::Exception& why) {
  return why.getType() == kj::Exception::Type::DISCONNECTED || error_of(why).code == fault::busy ||
         error_of(why).code == fault::unavailable;
}

/// Pauses before each new try, longer ones after many.
class patience {
public:
  explicit patience(bus_client& client) : client_{client} {}
  void pause() {
    client_.io().provider->getTimer().afterDelay(next_).wait(client_.scope());
    next_ = kj::min(next_ * 2, 1 * kj::SECONDS);
  }

private:
  bus_client& client_;
  kj::Duration next_ = 20 * kj::MILLISECONDS;
};

/// What a subscription has brought and nobody has looked at yet: never more than was granted.
class event_inbox {
public:
  using batch = kj::Own<capnp::MallocMessageBuilder>;
  using contents = bus::EventSink::DeliverParams;

  static constexpr uint32_t credits = 256;

  /// Puts into `to` what it is sent. When the connection is lost it goes, and that is an end too.
  static bus::EventSink::Client sink(std::shared_ptr<event_inbox> to);

  /// Waits for the next; throws what ended the subscription once all is taken.
  /// Null: `timeout` came first.
  batch next(kj::WaitScope& scope, kj::Promise<void> timeout = kj::NEVER_DONE);

private:
  class receiver;
  void end(kj::Exception why);
  void wake();

  std::deque<batch> waiting_;
  kj::Maybe<kj::Exception> ended_;
  kj::Maybe<kj::Own<kj::PromiseFulfiller<void>>> awaited_;
};

} // namespace troupe
