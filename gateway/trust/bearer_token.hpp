#pragma once

#include "gateway/trust/trust.hpp"

namespace troupe {

/// A token in the form of a JWT, from which LXD's clients read the server's fingerprint. Its signature is random: the
/// server stores the hash of the whole token, and has no key with which another could be made.
std::string make_bearer_token(const std::string& identity, const std::string& server_fingerprint, int64_t expires_at);

/// Empty but present: the header names the scheme, and has no token.
std::optional<std::string> bearer_token_in(const http_request& request);

/// nullopt: the request has no token of this server's making. It may have one of the identity provider.
std::optional<caller> caller_by_bearer_token(const http_request& request, const snapshot& records);

std::optional<caller> caller_by_bearer_token(const std::string& token, const std::string& address,
                                             const snapshot& records);

} // namespace troupe
