#include "actors/resources/hooks.hpp"
#include "messages/placement.capnp.h"

namespace troupe {
namespace {

constexpr config_key placement_group_keys[] = {
    {"policy",
     forms::text,
     "",
     "spread puts the instances on different cluster members, and compact on the same",
     {.required = true, .choices = "spread compact"}},
    {"rigor",
     forms::text,
     "",
     "strict refuses what breaks the policy; permissive follows it where possible",
     {.required = true, .choices = "strict permissive"}},
    {"scope",
     forms::text,
     "host",
     "With failure-domain, the members of one failure domain count as one member",
     {.choices = "host failure-domain"}},
};

} // namespace

// The leader checks that the instances obey a changed policy (actors/store/placement_upkeep.hpp).
resource_hooks placement_group_hooks() {
  return {.spec = capnp::Schema::from<schema::PlacementGroup>(),
          .post = capnp::Schema::from<schema::PlacementGroup>(),
          .put = capnp::Schema::from<schema::PlacementGroupPut>(),
          .example = R"({"name": "apart", "config": {"policy": "spread", "rigor": "strict"}})",
          .keys = placement_group_keys};
}

} // namespace troupe
