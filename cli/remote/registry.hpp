#pragma once

#include "messages/error.hpp"

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace troupe {

/// The API's source for the image NAME[:TAG][@DIGEST] of the registry with that URL. It has the credentials that
/// `docker login`, `podman login` or `skopeo login` has stored.
outcome<nlohmann::json> registry_source(const std::string& server, const std::string& name);

/// The same for a reference as Docker reads it: "nginx", "ghcr.io/org/app:1".
outcome<nlohmann::json> registry_source(std::string_view reference);

} // namespace troupe
