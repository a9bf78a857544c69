#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/bucket_records.hpp"
#include "actors/storage/volume_owner.hpp"

namespace troupe {

// The steps that make the object store follow the records of a bucket and its keys. A change is tried before its
// commit, so that a refusal or an outage fails the request.

/// The saga's input: how its commit will change the recorded settings. The journal must not have the keys.
struct bucket_change {
  std::function<void(bucket_settings&)> apply;
  bool removes = false; // then a bucket that the object store has lost is no error
};

/// `key`: of the bucket's record.
saga_step bucket_step(std::string kind, const std::string& key, schema::StorageBucket::Reader bucket);
/// Adds the steps for a change of an existing bucket, or of one of its keys.
void add_bucket_change(saga& plan, const std::string& key, schema::StorageBucket::Reader bucket, bucket_change change);

inline bool is_bucket_step(std::string_view kind) { return kind.starts_with("bucket."); }
/// Both block, and need records that are up to date.
outcome<void> act_on_bucket(const volume_work& at, const step_act& act);
outcome<void> undo_on_bucket(const volume_work& at, const saga_step& step);

} // namespace troupe
