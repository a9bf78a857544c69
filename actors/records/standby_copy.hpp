#pragma once

#include "actors/records/job_records.hpp"

namespace troupe {

/// Whether a replication job still overwrites this instance or volume.
template <class Reader>
bool is_standby_copy(Reader spec) {
  return spec.hasReplica() && !spec.getReplica().getFailedOver() && to_map(spec.getConfig()).contains(replica_job_key);
}

} // namespace troupe
