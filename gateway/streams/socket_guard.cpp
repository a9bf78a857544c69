#include "gateway/streams/socket_guard.hpp"

#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

class guarded_socket final : public stream_set {
public:
  explicit guarded_socket(std::weak_ptr<websocket> socket) : socket_{std::move(socket)} {}
  void connected(const std::string&, std::shared_ptr<websocket>) override {}
  void abandoned() override {}
  void cut() override {
    constexpr uint16_t rights_have_ended = 1008; // "policy violation"
    if (auto socket = socket_.lock()) socket->close(rights_have_ended);
  }

private:
  std::weak_ptr<websocket> socket_;
};

} // namespace

void close_with_rights(live_streams& streams, const std::string& user, const std::shared_ptr<websocket>& socket) {
  auto id = "socket " + make_uuid_v4(); // no operation's
  streams.open(id, user, {}, {}, std::make_shared<guarded_socket>(socket));
  socket->on_close([&streams, id] { streams.close(id); });
}

} // namespace troupe
