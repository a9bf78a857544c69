#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/volume_records.hpp"

namespace troupe {

/// What is copied: a custom volume of this server, or one of its snapshots.
struct volume_source {
  volume_place place;
  std::string content;
  std::string volume; // as steps name it
  config_map config;
  bool with_snapshots = false;

  /// The step that copies it to a volume with that config.
  saga_step copy_to(const std::string& pool, const std::string& target, const config_map& wanted) const;
  /// Adds the copies of its snapshots and the record of the original. Fails the commit if the server has taken the
  /// source for its files meanwhile.
  outcome<void> complete(saga& plan, const snapshot& records, const volume_place& target) const;
};

/// The source that `post` names, if the caller may read it and it can be copied to `to_pool` now.
outcome<volume_source> find_volume_source(const snapshot& records, const header& head, schema::VolumesPost::Reader post,
                                          const std::string& to_pool);

/// Replaces the content and the snapshots of `target` by those of the request's source. Its config stays, except that a
/// disk gets the size that the new content needs.
outcome<std::shared_ptr<saga>>
plan_volume_refresh(const snapshot& records, const envelope<schema::VolumesPost>& request, const volume_record& target);

} // namespace troupe
