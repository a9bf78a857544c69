#pragma once

#include "cli/http/http_client.hpp"

#include <algorithm>

namespace troupe {

/// Supplies the bearer token of a remote. Several threads may use it.
class token_source {
public:
  virtual ~token_source() = default;

  virtual outcome<std::string> token(const interrupt* stop) = 0;
  /// Called with a response of status 401. True: there is a new token, and the request should be repeated.
  virtual outcome<bool> renew(const http_reply& refusal, const interrupt* stop) = 0;
};

/// "Authorization: Bearer ...\r\n", or nothing for an endpoint without tokens.
inline outcome<std::string> authorization_line(const endpoint& where, const interrupt* stop) {
  if (!where.tokens) return std::string{};
  return where.tokens->token(stop).and_then([](const std::string& token) -> outcome<std::string> {
    if (std::ranges::any_of(token, [](unsigned char c) { return c <= ' ' || c > '~'; }))
      return fail(fault::invalid, "The bearer token contains a space or an invalid character");
    return "Authorization: Bearer " + token + "\r\n";
  });
}

} // namespace troupe
