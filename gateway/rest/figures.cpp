#include "gateway/rest/page_routes.hpp"
#include "gateway/streams/figure_stream.hpp"
#include "gateway/streams/socket_guard.hpp"

namespace troupe {

void figures_websocket(const rest_request& from) {
  if (!from.http->wants_websocket) return reply_error(from, {fault::invalid, "This endpoint requires a websocket"});
  bool over_network = !from.http->peer.address.empty();
  from.answer.accept_websocket(
      [&context = from.context, who = from.head->who, over_network](const std::shared_ptr<websocket>& socket) {
        if (over_network) close_with_rights(context.streams, who.username, socket);
        push_figures(context.with, who, socket);
      });
}

} // namespace troupe
