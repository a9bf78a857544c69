#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "actors/records/root_volumes.hpp"

namespace troupe {

/// To the instance: set the description and the user.* keys of its root volume, or the description of a snapshot's
/// volume.
struct change_volume_notes : command<mail::ChangeVolumeNotes, operation_record> {
  /// `pool` and `type` are as the request names the volume. An empty `snapshot` means the instance's own volume.
  change_volume_notes(const envelope<schema::VolumePut>& put, const std::string& pool, const std::string& type,
                      const std::string& snapshot, const std::string& etag, bool patch)
      : command{[&](auto m) {
                  put.body.read([&](auto notes) { m.setPut(notes); });
                  m.setPool(pool);
                  m.setType(type);
                  m.setSnapshot(snapshot);
                  m.setEtag(etag);
                  m.setPatch(patch);
                },
                put.head} {}
};

outcome<std::shared_ptr<saga>> plan_volume_notes(const instance_facts& me, const change_volume_notes& change);

} // namespace troupe
