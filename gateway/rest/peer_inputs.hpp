#pragma once

#include "gateway/rest/routes.hpp"

namespace troupe {

/// An input of LXD 5.21, LXD 6 or Incus 7 that the OpenAPI document does not have.
struct peer_input {
  enum class treatment : uint8_t { implemented, read_only, refused };
  std::string_view methods, pattern; // a `*` in the pattern is one segment
  std::string_view name;             // "source.mode" in the body, "?filter", or the header "X-Incus-force:"
  treatment is;
  std::string_view advice = {};   // for the error
  std::string_view harmless = {}; // the value that asks for what happens anyway
};
std::span<const peer_input> peer_inputs();

/// `unsupported` if the request has a value for a refused input. Fields that no peer knows are ignored.
outcome<void> check_peer_inputs(const http_request& request);

} // namespace troupe
