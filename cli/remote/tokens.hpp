#pragma once

#include "cli/http/token_source.hpp"
#include "cli/remote/configuration.hpp"

namespace troupe {

/// The token in LXD_AUTH_BEARER_TOKEN; null if that is not set.
std::shared_ptr<token_source> tokens_of_environment();

/// The OIDC tokens of a remote, in the file that `lxc` uses. They are refreshed when they expire. With `may_ask`, the
/// user is asked to log in if that fails.
std::shared_ptr<token_source> oidc_tokens_of(const client_configuration& known, const std::string& remote,
                                             bool may_ask);

} // namespace troupe
