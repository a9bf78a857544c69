#include "actors/networks/dependent_kinds.hpp"

namespace troupe {

resource_hooks network_forward_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkForward>(),
          .post = capnp::Schema::from<schema::NetworkForward>(),
          .put = capnp::Schema::from<schema::NetworkForwardPut>(),
          .example = R"({"listen_address": "192.0.2.1"})",
          .keys = forward_keys(),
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
