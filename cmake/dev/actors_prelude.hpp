#pragma once

// base_prelude.hpp for actors and gateway.
#include "actors/prelude.hpp"
#include "cmake/dev/base_prelude.hpp"

namespace troupe::instantiate {

inline void actor_values(batch change, saga work, header head, expansion expanded, member_facts member, step_done done,
                         const std::string& text) {
  values(change, change.writes[0], change.conditions[0], work, saga_step{}, head, expanded, member, done);
  letter letters[] = {resume{}, done};
  log().error("{} {}", text, std::size(letters));
}

template <class... Schema>
void records(const snapshot& from) {
  values(*load<Schema>(from, table::instances, "")...);
  (put(table::instances, "", *load<Schema>(from, table::instances, "")), ...);
}

inline void common_records(const snapshot& from) {
  records<schema::Event, schema::Operation, schema::InstanceSpec, schema::InstanceStatus, schema::VolumeSpec>(from);
}

} // namespace troupe::instantiate
