#pragma once

#include "gateway/apply/local_api.hpp"

namespace troupe {

// The credentials in an instance's `source.server` stay in memory. They are added to a request only when it is sent.

/// Removes `user:password@`.
std::string without_credentials(std::string url);

/// Removes the credentials from a document's entry. Returns the URL with them, or "" if it had none.
std::string take_credentials(nlohmann::json& entry);

/// Puts that URL back, if the request creates an instance.
local_request with_credentials(local_request request, const std::string& url);

} // namespace troupe
