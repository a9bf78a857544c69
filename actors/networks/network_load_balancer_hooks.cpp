#include "actors/networks/dependent_kinds.hpp"

namespace troupe {

resource_hooks network_load_balancer_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkLoadBalancer>(),
          .post = capnp::Schema::from<schema::NetworkLoadBalancer>(),
          .put = capnp::Schema::from<schema::NetworkLoadBalancerPut>(),
          .example = R"({"listen_address": "192.0.2.2"})",
          .keys = load_balancer_keys(),
          .validate_name = check_listen_name,
          .validate = set_listener_member,
          .apply = apply_listener_change,
          .shows_used_by = false,
          .show = show_listener,
          .show_on_bus = show_listener_on_bus,
          .on_all_members = true,
          .blocks = true};
}

} // namespace troupe
