#pragma once

#include "cli/http/proxy_settings.hpp"

namespace troupe {

/// Asks `proxy`, to which the non-blocking `socket` is connected, for a tunnel to `to`. The proxy resolves the host
/// name. After success the socket carries the bytes of that server. An error's message is only the reason. `stop` may
/// be null.
outcome<void> open_tunnel(int socket, const proxy_server& proxy, const endpoint& to, const interrupt* stop);

} // namespace troupe
