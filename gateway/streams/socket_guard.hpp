#pragma once

#include "gateway/streams/live_streams.hpp"

namespace troupe {

/// Has a websocket that is no operation's closed when its user loses rights. Who is known by a certificate loses the
/// whole connection anyway; who is known by a token or a cookie would keep it.
void close_with_rights(live_streams& streams, const std::string& user, const std::shared_ptr<websocket>& socket);

} // namespace troupe
