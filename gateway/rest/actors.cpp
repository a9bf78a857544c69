#include "actors/messaging/actor_directory.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/streams/socket_guard.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {
namespace {

// Takes messages only while the socket's queue is short. The reader drops and counts what a slow client misses.
struct trace_stream : std::enable_shared_from_this<trace_stream> {
  loop& io;
  std::shared_ptr<websocket> socket;
  std::shared_ptr<message_trace::reader> reader;

  trace_stream(loop& on, std::shared_ptr<websocket> to) : io{on}, socket{std::move(to)} {}

  void pull() {
    if (!reader || socket->queued_bytes() > websocket::low_water_bytes) return;
    reader->next([&on = io, weak = weak_from_this()](message_trace::messages found) {
      on.post([weak, found = std::move(found)] {
        auto stream = weak.lock();
        if (!stream || !stream->reader) return;
        for (auto& each : found) stream->socket->send_text(std::make_shared<const std::string>(to_json(each)));
        stream->pull();
      });
    });
  }
};

} // namespace

void get_actors(const rest_request& from) {
  json_list list;
  for (auto& actor : from.with().actors->tree()) list.next() += to_json(actor);
  reply_sync(from, std::move(list).take());
}

void trace_websocket(const rest_request& from) {
  if (!from.http->wants_websocket) return reply_error(from, {fault::invalid, "A trace needs a websocket connection"});
  // Opened before the upgrade, so that the client misses nothing that it causes after connecting.
  auto reader = from.with().actors->trace.open(std::string{from.http->parameter("resource")});
  from.answer.accept_websocket([&context = from.context, reader, user = from.head->who.username,
                                remote = !from.http->peer.address.empty()](const std::shared_ptr<websocket>& socket) {
    if (remote) close_with_rights(context.streams, user, socket);
    auto stream = std::make_shared<trace_stream>(context.with.io, socket);
    stream->reader = reader;
    socket->on_message([](const std::string&, bool) {});
    socket->on_drain([weak = std::weak_ptr{stream}] {
      if (auto alive = weak.lock()) alive->pull();
    });
    socket->on_close([stream] {
      stream->reader = nullptr;
      stream->socket = nullptr;
    });
    stream->pull();
  });
}

} // namespace troupe
