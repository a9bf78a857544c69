#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

struct found_image {
  nlohmann::json source; // what the API calls the source of an instance or image
  bool is_vm = false;    // not known for an image server, which has both types under one name
};

/// "debian/12" of the server `to` itself, or "ubuntu:24.04" of a remote from which the server will fetch it.
outcome<found_image> find_image_source(const invocation& call, const std::string& typed, const remote& to);

/// Whether `typed` is docker:REFERENCE, or an image of a remote with the protocol oci.
bool is_registry_image(const std::string& typed);

} // namespace troupe
