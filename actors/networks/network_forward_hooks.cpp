#include "actors/networks/dependent_kinds.hpp"

namespace troupe {

resource_hooks network_forward_hooks() {
  return listener_hooks({.spec = capnp::Schema::from<schema::NetworkForward>(),
                         .post = capnp::Schema::from<schema::NetworkForward>(),
                         .put = capnp::Schema::from<schema::NetworkForwardPut>(),
                         .example = R"({"listen_address": "192.0.2.1"})",
                         .keys = forward_keys()});
}

} // namespace troupe
