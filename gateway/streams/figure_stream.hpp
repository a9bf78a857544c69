#pragma once

#include "gateway/http/http_server.hpp"
#include "gateway/trust/door_context.hpp"
#include "messages/envelope.hpp"

namespace troupe {

/// Hears wishes on the socket and sends their figures again and again, until it closes. On the loop's thread.
void push_figures(door_context& context, principal who, const std::shared_ptr<websocket>& socket);

} // namespace troupe
