#include "actors/networks/dependent_kinds.hpp"

namespace troupe {

resource_hooks network_load_balancer_hooks() {
  return listener_hooks({.spec = capnp::Schema::from<schema::NetworkLoadBalancer>(),
                         .post = capnp::Schema::from<schema::NetworkLoadBalancer>(),
                         .put = capnp::Schema::from<schema::NetworkLoadBalancerPut>(),
                         .example = R"({"listen_address": "192.0.2.2"})",
                         .keys = load_balancer_keys()});
}

} // namespace troupe
