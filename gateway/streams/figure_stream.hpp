#pragma once

#include "actors/messaging/services.hpp"
#include "gateway/http/http_server.hpp"
#include "messages/envelope.hpp"

namespace troupe {

/// Hears wishes on the socket and sends their figures again and again, until it closes. On the loop's thread.
void push_figures(services& with, principal who, const std::shared_ptr<websocket>& socket);

} // namespace troupe
