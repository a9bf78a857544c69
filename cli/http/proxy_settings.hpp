#pragma once

#include "cli/http/connection.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace troupe {

/// A proxy through which the client reaches HTTPS servers.
struct proxy_server {
  bool socks = false; // SOCKS5 instead of HTTP CONNECT
  std::string host, port;
  std::string user = {}, password = {};

  /// "http://proxy.example:3128", without the credentials.
  std::string text() const;
};

/// Parses "[http://|socks5://][USER[:PASSWORD]@]HOST[:PORT][/]". Errors do not repeat the URL, which may hold a
/// password.
outcome<proxy_server> parse_proxy(std::string_view url);

/// Whether `host` is reached directly: it is on the loopback, or `no_proxy` lists it. That list has names (which
/// include their subdomains), addresses, subnets or "*", separated by commas. Ports in it are ignored, as by `lxc`.
bool bypasses_proxy(std::string_view host, std::string_view no_proxy);

/// The proxy for `where` according to HTTPS_PROXY and NO_PROXY, or their lower-case forms; nullopt: connect directly.
outcome<std::optional<proxy_server>> proxy_for(const endpoint& where);

} // namespace troupe
