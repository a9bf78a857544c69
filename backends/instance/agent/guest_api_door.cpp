#include "backends/instance/agent/guest_api_door.hpp"

#include "backends/instance/agent/streams.hpp"
#include "backends/instance/sockets.hpp"

#include <kj/debug.h>

namespace troupe::guest {
namespace {

constexpr long connections_max = 128; // the API itself ends those beyond its own bound, which is lower

/// A connection, as the stream of what the API reads. Closed when the guest does not hold it any more.
class connection final : public ByteStream::Server {
public:
  connection(kj::UnixEventPort& port, unique_fd socket, ByteStream::Client output, std::shared_ptr<char> counted)
      : counted_{std::move(counted)}, socket_{std::make_shared<loop_fd>(port, std::move(socket))}, input_{socket_,
                                                                                                          true},
        sender_{socket_, kj::mv(output)}, sent_{sender_.run().eagerlyEvaluate([](kj::Exception&&) {})} {}
  kj::Promise<void> write(WriteContext context) override { return input_.write(context); }
  kj::Promise<void> end(EndContext context) override { return input_.end(context); }

private:
  const std::shared_ptr<char> counted_;
  std::shared_ptr<loop_fd> socket_;
  fd_receiver input_;
  fd_sender sender_;
  kj::Promise<void> sent_;
};

} // namespace

kj::Promise<void> guest_api_door::connect(ConnectContext context) {
  if (counted_.use_count() > connections_max) return KJ_EXCEPTION(OVERLOADED, "Too many connections");
  auto socket = connect_to_path(socket_);
  if (!socket) return KJ_EXCEPTION(DISCONNECTED, "The guest API is not listening");
  context.getResults().setInput(
      kj::heap<connection>(port_, std::move(socket), context.getParams().getOutput(), counted_));
  return kj::READY_NOW;
}

} // namespace troupe::guest
