#pragma once

#include "actors/instances/instance.hpp"
#include "actors/records/root_volumes.hpp"

namespace troupe {

/// To the instance: set the description and the user.* keys of its root volume, or the description of a snapshot's
/// volume. -> operation_record
struct change_volume_notes {
  envelope<schema::VolumePut> request;
  std::string pool, type; // as the request names the volume
  std::string snapshot;   // empty: the instance's own volume
  std::string etag;       // empty: unconditional
  bool patch = false;
};

outcome<std::shared_ptr<saga>> plan_volume_notes(const instance_data& me, const change_volume_notes& change);

} // namespace troupe
